"""Logging in with an access key or through an OpenID provider, and the session cookie."""
