"""Names of the documents that many requests look for. The modules that read them are loaded when a bucket has one."""

from __future__ import annotations

from typing import Final

ACCESS_LOG: Final = "logging"
CORS: Final = "cors"
