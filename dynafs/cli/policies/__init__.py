"""Commands for policies and public access, and for checking what a key may do."""
