"""The messages and the client stub, generated from schemas/object_store.proto."""
