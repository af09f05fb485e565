"""The webhooks that receive events, as operators see and test them."""
