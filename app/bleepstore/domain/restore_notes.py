"""The system properties that mark an unfinished restore in a database server. No S3 server starts while one exists."""

from typing import Final

RESTORING: Final = "restoring"  # the id of the snapshot whose blobs are being copied
LOADING: Final = "loading_metadata"  # which of the following steps cluster/voters/loading.py has reached
ALONE: Final = "alone"  # the leader gets the database, and no node may join it
JOINING: Final = "joining"  # the leader has the database, and the other nodes join again
