"""Commands for policies, and for checking what a key may do."""
