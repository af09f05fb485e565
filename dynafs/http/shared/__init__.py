"""What the handlers of the APIs have in common: bodies, forms, downloads, tags, ACLs and streams of events."""
