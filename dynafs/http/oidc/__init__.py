"""Single sign-on: turns the token of an OpenID Connect provider into a session, for STS and for the console.

A node contacts a provider only when someone logs in, so starts, keys and existing sessions do not depend on it. A token
selects among the configured providers, but never supplies a URL or a key. The session's parents are the provider and
the matching roles, so removing any of them ends it.

Tests use a real provider, npm's `oidc-provider`.
"""
