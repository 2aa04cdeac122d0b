"""The pages for users, groups, access keys and policies."""
