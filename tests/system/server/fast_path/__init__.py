"""The fast path and its caches, compared with the WSGI path and with an earlier release."""
