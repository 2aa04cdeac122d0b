"""Damages stored data, and downloads it with a client that verifies nothing itself."""

from __future__ import annotations

import http.client
import os
import ssl
import urllib.error
import urllib.request
from pathlib import Path
from typing import Any

from bleepstore.storage.erasure.disks.pack import Extent
from bleepstore.util import syscalls
from tests.support.data_files import blob_files
from tests.support.waiting import PATIENCE_S


def stored_at(path: Path) -> tuple[Path, int, int]:
    """Return the file that has the bytes of a file or of a packed fragment, and their start and size."""
    if path.exists():
        return path, 0, path.stat().st_size
    pack, start, size_bytes = os.readlink(path).split(":")
    return path.parents[3] / "packs" / pack[:2] / pack, int(start), int(size_bytes)


def stored_bytes(path: Path) -> bytes:
    """Return the content of a file, or what the file of a packed fragment would hold."""
    file, start, size_bytes = stored_at(path)
    with file.open("rb") as opened:
        return os.pread(opened.fileno(), size_bytes, start)


def flip(path: Path, offset: int = 0, bit: int = 0) -> None:
    """Flip one bit of a file or of a packed fragment. A negative `offset` counts from the end."""
    path, start, size_bytes = stored_at(path)
    offset += start + (size_bytes if offset < 0 else 0)
    with path.open("r+b", buffering=0) as file:
        os.pwrite(file.fileno(), bytes([os.pread(file.fileno(), 1, offset)[0] ^ 1 << bit]), offset)
        os.fsync(file.fileno())
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)  # the next read goes to the disk


def lose(path: Path) -> None:
    """Remove a file or a packed fragment. If only its link were removed, the server would restore that."""
    if path.is_symlink():
        pack, start, size_bytes = stored_at(path)
        with pack.open("r+b") as file:
            syscalls.punch_hole(file.fileno(), start, Extent(pack.name, start, size_bytes).end - start)
    path.unlink()


def put_damaged(s3: Any, data_dir: Path, **request: Any) -> Path:
    """Send a PutObject, flip the first bit of the blob that it has created, and return that blob's path."""
    before = blob_files(data_dir)
    s3.put_object(**request)
    (path,) = blob_files(data_dir) - before
    flip(path)
    return path


def download(s3: Any, bucket: str, key: str, range_: str = "", context: ssl.SSLContext | None = None) -> bytes | None:
    """Return an object's bytes, or None if the server has answered with 500 or has cut the body short."""
    url = s3.generate_presigned_url("get_object", {"Bucket": bucket, "Key": key})
    request = urllib.request.Request(url, headers={"Range": f"bytes={range_}"} if range_ else {})
    try:
        with urllib.request.urlopen(request, timeout=PATIENCE_S, context=context) as response:
            return bytes(response.read())
    except urllib.error.HTTPError as error:
        error.close()
        if error.code != 500:
            raise
    except http.client.IncompleteRead, ConnectionResetError:
        pass
    return None
