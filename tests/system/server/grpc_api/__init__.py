"""The gRPC API, through real clients and servers."""
