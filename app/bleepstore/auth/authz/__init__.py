"""Authorisation: decides what an authenticated caller may do.

The `resource` module evaluates ownership, ACLs and bucket policies. The `identity` module combines that result with the
caller's own IAM policies.
"""
