"""`tools/dev bench scale`: what many objects cost."""
