"""Changes MinIO's files, to get what no release at hand writes without further services."""

from __future__ import annotations

import hashlib
import io
import json

import msgpack
from awscrt.checksums import XXHash

HEAD = b"XL2 \1\0\3\0"


def split(stored):
    """Return the description of the versions in an xl.meta, and whatever follows its checksum."""
    items = msgpack.Unpacker(io.BytesIO(stored[len(HEAD) :]), max_array_len=0, max_map_len=0)
    described, _ = items.unpack(), items.unpack()
    return described, stored[len(HEAD) + items.tell() :]


def joined(described, rest=b""):
    checksum = int.from_bytes(XXHash.compute_xxhash64(described)[-4:])
    return HEAD + msgpack.packb(described) + msgpack.packb(checksum) + rest


def edit(folder, change, index=0):
    """Let `change` alter one version's map. The newest version has the index 0."""
    described, rest = split((folder / "xl.meta").read_bytes())
    items = list(msgpack.Unpacker(io.BytesIO(described)))
    entry = msgpack.unpackb(items[4 + 2 * index])
    change(entry)
    items[4 + 2 * index] = msgpack.packb(entry)
    (folder / "xl.meta").write_bytes(joined(b"".join(map(msgpack.packb, items)), rest))


def backdate(file, layout):
    """Rewrite an xl.meta in an earlier layout: "1.0" to "1.2", or "1.3" with its two formats, as in "1.3/2/1"."""
    described, rest = split(file.read_bytes())
    _, _, count, *items = msgpack.Unpacker(io.BytesIO(described))
    number, *formats = layout.split("/")
    if formats:
        # A summary has an id, a time, a signature from format 2 on, a type, flags, and the code from format 3 on.
        kept = {"1": (0, 1, 3, 4), "2": range(5)}[formats[0]]
        items[::2] = [msgpack.packb([msgpack.unpackb(each)[n] for n in kept]) for each in items[::2]]
        file.write_bytes(joined(b"".join(map(msgpack.packb, (*map(int, formats), count, *items))), rest))
        return
    listed = b"\x81\xa8Versions" + msgpack.Packer().pack_array_header(count) + b"".join(items[::-2])
    content = {
        "1.0": b"XL2 1   " + listed,
        "1.1": b"XL2 \1\0\1\0" + msgpack.packb(listed) + rest,
        "1.2": b"XL2 \1\0\2\0" + joined(listed, rest)[len(HEAD) :],
    }
    file.write_bytes(content[number])


def mark(folder, name, value, index=0):
    """Add system metadata to a version."""
    edit(folder, lambda entry: entry["V2Obj"]["MetaSys"].update({f"x-minio-internal-{name}": value}), index)


def flip(file, offset=-1):
    content = bytearray(file.read_bytes())
    content[offset] ^= 1
    file.write_bytes(content)


def write_object(folder, content, modified_ns=1_700_000_000 * 10**9):
    """Write an inline object on a single drive. A value that is not bytes is stored as JSON."""
    content = content if isinstance(content, bytes) else json.dumps(content).encode()
    fields = {
        "ID": bytes(16), "DDir": bytes(16), "EcM": 1, "EcBSize": 1 << 20, "EcDist": [1], "MTime": modified_ns,
        "PartNums": [1], "PartSizes": [len(content)], "MetaUsr": {"etag": hashlib.md5(content).hexdigest()},
    }  # fmt: skip
    described = b"".join(map(msgpack.packb, (3, 3, 1, b"", msgpack.packb({"Type": 1, "V2Obj": fields}))))
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "xl.meta").write_bytes(joined(described, b"\1" + msgpack.packb({"null": bytes(32) + content})))
