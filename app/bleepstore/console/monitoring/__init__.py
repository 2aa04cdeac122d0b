"""The overview of the server, with its traffic, batch jobs, audit log and configuration."""
