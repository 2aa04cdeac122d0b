"""The users, groups, roles, policies and access keys that the store manages. See specs/identities.md."""
