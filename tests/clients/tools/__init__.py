"""Tests real client programs and libraries against a real server."""

# The server's domain name. The tests' own resolver (resolver/sitecustomize.py) resolves it.
DOMAIN = "s3.bleepstore.test"
