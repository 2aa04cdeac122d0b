"""The server processes: the Gunicorn master and workers, recovery and reloads. See DESIGN.md in this directory.

May import every package except `minio` and `cli`.
"""
