"""`bleepstore du` and `bleepstore query`, which are S3 clients. specs/find.md describes their requests."""
