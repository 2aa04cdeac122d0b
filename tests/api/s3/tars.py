"""Builds tar files for the archive tests."""

from __future__ import annotations

import io
import tarfile
from collections.abc import Iterable


def tar(files: Iterable[tuple[str, bytes]], *others: tarfile.TarInfo, form: int = tarfile.PAX_FORMAT) -> bytes:
    """Return a tar that contains `files`, followed by the `others`, which are entries without content."""
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w", format=form) as archive:
        for name, data in files:
            info = tarfile.TarInfo(name)
            info.size = len(data)
            archive.addfile(info, io.BytesIO(data))
        for info in others:
            archive.addfile(info)
    return packed.getvalue()


def entry(kind: bytes, data: bytes = b"", size_bytes: int | None = None) -> bytes:
    """Return the blocks of one tar entry. Its declared size may differ from its real size."""
    info = tarfile.TarInfo("x")
    info.type, info.size = kind, len(data) if size_bytes is None else size_bytes
    return info.tobuf(tarfile.GNU_FORMAT) + data + bytes(-len(data) % tarfile.BLOCKSIZE)
