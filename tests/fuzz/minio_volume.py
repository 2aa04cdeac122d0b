"""Fuzz targets for the files on MinIO's drives. Each may raise only Obstacle."""

from __future__ import annotations

import atexit
import json
import shutil
import tempfile
from contextlib import suppress
from functools import cache
from itertools import islice
from pathlib import Path
from typing import Final

from msgpack import UnpackException

from bleepstore.config.values.keys import MasterKey
from bleepstore.migration.minio.volume import buckets, decryption, identities, s2, server_settings, xl_meta
from bleepstore.migration.minio.volume.catalog import Catalog
from bleepstore.migration.minio.volume.drives import Drives, parse_format
from bleepstore.migration.minio.volume.obstacles import Obstacle
from bleepstore.migration.report import Report
from tests.system.migration.volume import editing
from tests.system.migration.volume.sample import sample_files, unpack

MASTERS: Final = (MasterKey("main", bytes(32)),)
BLOCKS_MAX: Final = 8  # a few bytes can stand for a block of 4 MiB
_OBJECTS: Final = ("small", "crc32", "sse-kms", "sha256-sse-s3", "packed-sse-s3", "packed")
_DOCUMENT: Final = "config/iam/users/ann/identity.json"


@cache
def _volume() -> Path:
    folder = tempfile.mkdtemp()
    atexit.register(shutil.rmtree, folder)
    return unpack(Path(folder))


def _catalog() -> Catalog:
    return Catalog(_drives(), MASTERS, (), Report(is_dry=True))


@cache
def _drives() -> Drives:
    return Drives([str(_volume())])


def read_object(data: bytes) -> bool:
    """Return whether the bytes are an xl.meta whose objects can be read. The first byte chooses the key.

    The checksum is corrected. A version must have as many bytes as its listing says.
    """
    key, stored, catalog = _OBJECTS[sum(data[:1]) % len(_OBJECTS)], data[1:], _catalog()
    with suppress(ValueError, TypeError, UnpackException):
        stored = editing.joined(*editing.split(stored)) if stored.startswith(editing.HEAD) else stored
    (_volume() / "objects" / key / xl_meta.NAME).write_bytes(stored)
    with suppress(Obstacle):
        for listed in [each for each in catalog.history("objects", key) if not each.is_marker]:
            found = catalog.object("objects", key, catalog.stored("objects", key, listed.id))
            assert not {"\r", "\n"} & set("".join(map("".join, found.headers().items())))
            assert sum(map(len, found.read(0, found.size_bytes))) == listed.size_bytes
            found.matches_etag()
        return True
    return False


def read_s2(data: bytes) -> bool:
    """Return whether the bytes are an S2 stream, or a block without its checksum."""
    with suppress(ValueError, IndexError):
        assert len(s2.block(data)) <= s2.BLOCK_MAX_BYTES
        return True
    with suppress(Obstacle):
        whole = list(islice(s2.decompressed([data]), BLOCKS_MAX))
        assert list(islice(s2.decompressed([data[:5], b"", data[5:]]), BLOCKS_MAX)) == whole
        return True
    return False


def read_encrypted(data: bytes) -> bool:
    """Return whether the bytes are an encrypted document, or a version's system metadata as JSON with its packages."""
    with suppress(Obstacle):
        if data.startswith(b"\1"):
            assert decryption.system_document(data, ".minio.sys", _DOCUMENT, MASTERS) == _plain(_DOCUMENT)
            return True
        head, _, packages = data.partition(b"\n")
        try:
            system = {name: text.encode() for name, text in json.loads(head).items()}
        except ValueError, AttributeError, RecursionError:
            return False
        key = decryption.object_key(system, "objects", "sse-kms", MASTERS)
        assert decryption.opened(packages, key) == b"abc"
        return True
    return False


def read_settings(data: bytes) -> bool:
    """Return whether any reader of MinIO's own documents accepts the bytes."""
    readers = [parse_format, buckets.parse, server_settings.parse]
    readers += [lambda text, file=file: identities.parse(file, text) for file in identities.FOLDERS]
    accepted = False
    for read in readers:
        with suppress(Obstacle):
            accepted |= read(data) is not None
    return accepted


@cache
def _plain(key: str) -> bytes:
    return _catalog().system_document(key)


def _backdated(layout: str) -> bytes:
    file = _volume() / "objects/small" / xl_meta.NAME
    file.write_bytes(sample_files()["objects/small/xl.meta"])
    editing.backdate(file, layout)
    return file.read_bytes()


def _seeds() -> dict[str, list[bytes]]:
    files, catalog = sample_files(), _catalog()
    packed = files["objects/packed/xl.meta"]
    packed = packed[packed.index(b"\xff\6\0\0S2sTwO") :]
    version = catalog.stored("objects", "sse-kms").version
    system = json.dumps({name: value.decode() for name, value in version.system.items()}).encode()
    config = {
        "api": {"_": [{"key": "root_access", "value": "off"}]},
        "notify_amqp": {"a": [{"key": "url", "value": "u"}]},
    }
    return {
        "xl-meta": [bytes([n]) + files[f"objects/{key}/xl.meta"] for n, key in enumerate(_OBJECTS)]
        + [b"\0" + files[f"{bucket}/k/xl.meta"] for bucket in ("locked", "history")]
        + [b"\0" + _backdated(layout) for layout in ("1.0", "1.1", "1.2")],
        "s2": [packed, packed[10 + 8 :], bytes.fromhex("ca01 046162 fe0200 150080")],
        "dare": [catalog.system_object(_DOCUMENT), system + b"\n" + files["objects/sse-kms/xl.meta"][-35:]],
        "minio-settings": [
            files[".minio.sys/format.json"],
            catalog.system_object(buckets.key_of_settings("locked")),
            json.dumps(config).encode(),
            *map(_plain, (_DOCUMENT, "config/iam/service-accounts/narrow/identity.json")),
        ],
    }


SEEDS: Final = _seeds()
WORDS: Final = (
    b"\xc0", b"\xc3", b"\xff", b"\x90", b"\x80", b"\xa0", b"\xc4\0", b"\xcf" + b"\xff" * 8, b"\xcb" + bytes(8), b"\r\n",
    b"\xdd\xff\xff\xff\xff", b"\xdf\xff\xff\xff\xff", b"\xc6\xff\xff\xff\xff", b"\x1d\0\xff\xff\xff", b"\xfc\xff\xff\xff\xff",
)  # fmt: skip
