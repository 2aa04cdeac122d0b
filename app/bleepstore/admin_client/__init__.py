"""A client for the administration API, and the addresses at which this machine reaches the configured server."""
