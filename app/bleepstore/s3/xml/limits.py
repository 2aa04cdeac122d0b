"""Size limits for XML request bodies."""

from __future__ import annotations

from typing import Final

# The limit for all documents except long lists (Delete, CompleteMultipartUpload and lifecycle rules).
CONFIGURATION_MAX_BYTES: Final = 256 << 10
