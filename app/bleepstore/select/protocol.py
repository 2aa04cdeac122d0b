"""The conversation between a worker and its query process, over one socket pair.

The worker sends the pickled query and the object's size. Until the query ends, it only responds to READ, so the two
sides never write at the same time. The query process sends frames, which are never pickled:

    kind (1) | length of payload (4) | bytes scanned (8) | bytes processed (8) | payload
"""

from __future__ import annotations

from enum import IntEnum
from struct import Struct
from typing import Final

HEADER: Final = Struct(">BIQQ")
RANGE: Final = Struct(">QQQ")  # start, length, and the offset up to which consecutive reads may follow
PAYLOAD_MAX_BYTES: Final = 128 << 10
MESSAGE_MAX_CHARS: Final = 1_000


class Frame(IntEnum):
    READ = 1  # the payload is a RANGE, and the worker responds with exactly those bytes of the object
    RECORDS = 2  # the payload is a part of the result, and is empty after a batch without matches
    ERROR = 3  # the payload is an error code, a space and a message; the process then exits
    END = 4  # the process waits for another query
    LAST_END = 5  # the query has succeeded, but the process has grown too much to stay
