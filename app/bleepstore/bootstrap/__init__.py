"""Assembles a server: builds the store and the WSGI application, and starts the background tasks of a worker.

It also opens the store for a command (`command_store`). May import every package except `server`, `minio` and `cli`.
"""
