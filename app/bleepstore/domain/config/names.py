"""Keys in `Bucket.documents` that many requests check. They are defined here so that their parsers can load lazily."""

from __future__ import annotations

from typing import Final

ACCESS_LOG: Final = "logging"
CORS: Final = "cors"
