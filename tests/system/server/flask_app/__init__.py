"""The server as a Flask application: hooks, middleware and extensions, under real Gunicorn."""
