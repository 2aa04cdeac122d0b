"""Real servers on particular storage backends and metadata engines."""
