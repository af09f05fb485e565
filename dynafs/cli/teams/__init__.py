"""Commands for groups, named policies and service accounts."""
