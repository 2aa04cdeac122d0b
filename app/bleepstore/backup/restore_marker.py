"""Records that a restore has begun to copy blobs, and which snapshot they come from.

With local metadata, the marker is a file beside it: {"snapshot": ID}. With a database server, it is a system property
that holds the id, so that every node and gateway sees it. The last step of the restore replaces the whole database, and
so removes the property. Releases before 0.7 wrote the file in both cases.
"""

from __future__ import annotations

import json
import os
from typing import Final

from bleepstore.backup.repository import BackupError
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.metadata import properties
from bleepstore.metadata.base import MetadataStore
from bleepstore.util import durable_files

_START_AGAIN: Final = "start again with an empty database and empty storage"


class RestoreMarker:
    def __init__(self, metadata: MetadataStore, path: str, snapshot: str) -> None:
        self._database = metadata if metadata.is_remote else None
        self._path = path
        self._snapshot = snapshot

    def is_there(self) -> bool:
        """Return whether a restore of this snapshot was interrupted.

        Raises: BackupError if the marker names a different snapshot; S3Error.
        """
        noted = self._read_note()
        found = noted or self._read_file()
        if found not in (None, self._snapshot):
            remedy = _START_AGAIN if noted else f"empty the storage backends and delete {self._path}"
            raise BackupError(
                f"A restore of the snapshot {found} was interrupted here. Resume it with --snapshot {found}, or {remedy}."
            )
        return found is not None

    def require_absent(self) -> None:
        """Raise BackupError if any restore was interrupted, because the metadata alone would name missing blobs."""
        noted = self._read_note()
        if found := noted or self._read_file():
            raise BackupError(
                f"A restore of the snapshot {found} was interrupted, so objects may be missing. Resume it with "
                f"--snapshot {found}, and without --metadata-only."
                + ("" if noted else f" If that restore did finish, delete {self._path}.")
            )

    def write(self) -> None:
        if self._database is not None:
            properties.RESTORING.swap(self._database, self._snapshot, None)
            return
        durable_files.replace(self._path, json.dumps({"snapshot": self._snapshot}).encode(), f"{self._path}.tmp")

    def remove(self) -> None:
        if os.path.exists(self._path):
            os.unlink(self._path)
            durable_files.sync_directory(os.path.dirname(self._path))

    def _read_note(self) -> str | None:
        if self._database is None:
            return None
        self._database.migrate()
        return properties.RESTORING.text(self._database)

    def _read_file(self) -> str | None:
        try:
            with open(self._path, encoding="utf-8") as file:
                return str(json.load(file)["snapshot"])
        except FileNotFoundError:
            return None
        except (OSError, ValueError, KeyError, TypeError) as error:
            raise BackupError(f"{self._path} cannot be read: {error}") from error


def require_no_restore(metadata: MetadataStore) -> None:
    """Raise ServiceUnavailable if a restore into this database server is unfinished."""
    if (snapshot := properties.RESTORING.text(metadata)) is not None:
        raise ServiceUnavailable(
            f"A restore into this store has not finished. Resume it with `bleepstore restore --snapshot {snapshot} "
            f"PLACE`, or {_START_AGAIN}."
        )
    if properties.LOADING.text(metadata) is not None:
        raise ServiceUnavailable("A restore into this store has not finished. Run that command again.")
