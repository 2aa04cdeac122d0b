"""Assembles a server: builds the store and the WSGI application, and starts the background tasks of a worker.

May import every package except `server` and `cli`.
"""
