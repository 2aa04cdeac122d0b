"""A client for other S3 services. It knows nothing about the store, and may import `auth` and the layers below it."""
