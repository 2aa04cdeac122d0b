"""The drives of a stopped MinIO: `migrate DIR`, and the take-over by `server DIR`."""
