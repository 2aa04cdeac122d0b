"""Finds the inline objects and the annotations whose bytes are missing, or do not match their digests."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import Final

import apsw

from bleepstore.domain.annotations import Annotation
from bleepstore.domain.encryption import load_seal
from bleepstore.domain.types import Checksum, Version
from bleepstore.metadata.sql import rows
from bleepstore.metadata.sql.rows import VERSION_COLUMNS

IsIntact = Callable[[bytes | None, Version | Annotation], bool]

_INLINE: Final = f"""
SELECT data.bytes, {VERSION_COLUMNS} FROM versions AS version LEFT JOIN inline_data AS data USING (sequence)
WHERE version.is_inline
"""  # noqa: S608 - constants
_ANNOTATIONS: Final = """
SELECT sequence, name, size_bytes, etag, checksum_algorithm, checksum_value, seal, bytes
FROM annotations LEFT JOIN annotation_payloads ON id = payload
"""


def damaged_versions(connection: apsw.Connection, is_intact: IsIntact) -> Iterator[tuple[int]]:
    """Yield their sequence numbers."""
    for data, *row in connection.execute(_INLINE):
        with suppress(ValueError, TypeError):  # in a file without checksums, the row itself may be damaged
            if is_intact(data, rows.version("", "", row)):
                continue
        yield (row[0],)


def damaged_annotations(connection: apsw.Connection, is_intact: IsIntact) -> Iterator[tuple[int, str]]:
    """Yield their names, each after the sequence number of its version."""
    for sequence, name, size_bytes, etag, algorithm, value, seal, data in connection.execute(_ANNOTATIONS):
        if not is_intact(
            data,
            Annotation(
                name=name,
                modified_ms=0,
                size_bytes=size_bytes,
                etag=etag,
                checksum=Checksum(algorithm, value),
                seal=load_seal(seal),
            ),
        ):
            yield sequence, name
