"""The store's data types: buckets, versions, uploads and parts, and the queries that list them. Import them from here.

All are plain values, and all but `Lookup` are immutable. Times are integer milliseconds since the epoch, sizes are in
bytes, and ETags have no quotes. Header values are decoded as latin-1, one character per byte, so that they can be sent
back exactly as they were received.
"""

# ruff: noqa: F403 - every type in these modules is public
from bleepstore.domain.principals import ANONYMOUS, Principal  # noqa: F401 - released charts import them from here
from bleepstore.domain.types.listings import *
from bleepstore.domain.types.objects import *
from bleepstore.domain.types.store import *
