"""Server-side encryption, master keys and key management services."""
