"""Installing, configuring and starting a server."""
