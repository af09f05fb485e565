"""Clients repeat their calls while a node fails, and no abandoned attempt may undo a later write."""
