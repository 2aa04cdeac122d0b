"""The server's event queue, and the administration of the change feed."""
