"""Assembles a server: builds the store and the WSGI application, and starts the features that features.py lists.

It also opens the store for a command (`command_store`). May import every package except `server`, `minio` and `cli`.
"""
