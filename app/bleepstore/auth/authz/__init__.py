"""Authorisation. `resource` evaluates owners, ACLs and bucket policies; `identity` adds the caller's own policies."""
