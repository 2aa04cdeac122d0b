"""Real client programs, libraries and applications against a real server."""
