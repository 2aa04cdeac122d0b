"""Recognises a cluster that `cluster init` has made from a `local` store.

Its healer encodes the former blob files without knowing their rows, so the checksums of the fragments say nothing about
damage from before. Such a cluster verifies all blobs against their rows, because a new row may share an old blob.

Every release leaves the directory of those files on the first node. That node tells the others by a system property.
"""

from __future__ import annotations

import os
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from bleepstore import runtime
from bleepstore.domain.errors import S3Error
from bleepstore.metadata import properties
from bleepstore.metadata.base import MetadataStore

CHECK_EVERY_S: Final = 60.0  # in a rolling upgrade, the first node may be the last to get this code


class ConvertedPool:
    """`directories` are the paths at which this node's disks would have the files of a `local` store."""

    def __init__(self, metadata: MetadataStore, directories: Sequence[str]) -> None:
        self.is_possible = True  # until the metadata has answered
        self._metadata = metadata
        self._directories = directories

    def check(self) -> bool:
        """Find out whether the cluster was converted. Raises: S3Error."""
        is_converted = properties.CONVERTED.text(self._metadata) is not None
        if not is_converted and self._directories:
            is_converted = runtime.offload(any, map(os.path.isdir, self._directories))
            if is_converted:
                properties.CONVERTED.swap(self._metadata, "local", None)
            self._directories = ()  # they never appear later, and a disk may hang
        self.is_possible = is_converted
        return is_converted

    def watch(self) -> None:
        is_converted = False
        while not is_converted:
            with suppress(S3Error):  # the metadata may be unavailable
                is_converted = self.check()
            runtime.sleep(1.0 if self.is_possible else CHECK_EVERY_S)
