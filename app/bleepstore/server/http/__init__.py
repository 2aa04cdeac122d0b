"""The worker's HTTP/1.1 implementation: connections, strict parsing, timeouts and sending responses."""
