"""`cp`, which copies local files into a bucket."""

from __future__ import annotations

import base64
import hashlib
import os
from collections.abc import Generator, Iterator
from functools import partial
from typing import BinaryIO, Final

from bleepstore.minio.mc import aliases
from bleepstore.minio.mc.call import Call, Failed, Unsupported, warn
from bleepstore.minio.mc.remote import Target, resolve
from bleepstore.s3_client.client import Stream

FILE_MAX_BYTES: Final = 5 << 30  # the most that S3 accepts in one request
CHUNK_BYTES: Final = 1 << 20


def copy(call: Call) -> int:
    *sources, destination = call.words
    known = aliases.names(call)
    if destination.partition("/")[0] not in known or any(each.partition("/")[0] in known for each in sources):
        raise Unsupported(
            "this mc's `cp` copies only from local paths to ALIAS/BUCKET. "
            f"The aliases are: {', '.join(sorted(known)) or 'none'}"
        )
    target = resolve(call, destination)
    is_folder = call.has("recursive") or not target.key or target.key.endswith("/") or target.is_folder()
    if len(sources) > 1 and not is_folder:
        raise Failed(f"several files need a folder as their target. Write {target}/")
    prefix = target.key and target.key.removesuffix("/") + "/"

    def copy_source(source: str) -> None:
        is_empty = True
        for path, name in _files(source, is_recursive=call.has("recursive")):
            _put(call, target, path, prefix + name if is_folder else target.key)
            is_empty = False
        if is_empty:
            raise Failed("the folder has no files")

    return call.for_each(sources, copy_source)


def _files(source: str, *, is_recursive: bool) -> Iterator[tuple[str, str]]:
    """Yield each file's path and its name below the target. A final slash omits the folder's own name."""
    if os.path.isfile(source):
        yield source, os.path.basename(source)
        return
    if not os.path.isdir(source):
        raise Failed("it is not a regular file" if os.path.exists(source) else "there is no such file")
    if not is_recursive:
        raise Failed("copying a folder needs --recursive")
    top = os.path.abspath(source)
    base = top if source.endswith("/") else os.path.dirname(top)
    for directory, folders, files in os.walk(top, onerror=_raise):
        folders.sort()
        for path in (os.path.join(directory, name) for name in sorted(files + folders)):
            if os.path.isfile(path):
                yield path, os.path.relpath(path, base)
            elif os.path.islink(path) or not os.path.isdir(path):
                warn(f"warning: {path} is skipped, because it is not a regular file or a link to one")


def _raise(error: OSError) -> None:
    raise error


def _put(call: Call, target: Target, path: str, key: str) -> None:
    from bleepstore.origins.sources.directory.content_types import attributes_for  # keeps health checks fast

    with open(path, "rb") as file:
        if os.fstat(file.fileno()).st_size > FILE_MAX_BYTES:
            raise Failed(f"{path} is over {FILE_MAX_BYTES >> 30} GiB. Upload it with another S3 client")
        digest = hashlib.file_digest(file, partial(hashlib.md5, usedforsecurity=False)).digest()
        size_bytes = file.tell()
        headers = [(name.lower(), value) for name, value in attributes_for(path).headers]
        headers.append(("content-md5", base64.b64encode(digest).decode()))
        target.send("PUT", key, headers=headers, body=Stream(size_bytes, partial(_chunks, file, size_bytes)))
    name = target.path_of(key)
    call.say(f"`{path}` -> `{name}`", source=path, target=name, size=size_bytes)


def _chunks(file: BinaryIO, size_bytes: int) -> Generator[bytes]:
    file.seek(0)
    while size_bytes:
        chunk = file.read(min(size_bytes, CHUNK_BYTES))
        if not chunk:
            raise Failed(f"{file.name} has become shorter while it was read")
        size_bytes -= len(chunk)
        yield chunk
