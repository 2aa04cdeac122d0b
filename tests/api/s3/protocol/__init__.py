"""Details of the protocol that apply to many operations, MinIO's extensions, and unsupported features."""
