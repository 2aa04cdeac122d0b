"""Features for browsers: static websites and CORS."""
