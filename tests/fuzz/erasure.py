"""Fuzz targets for the files of the `erasure` backend, which a failing disk can damage in any way."""

from __future__ import annotations

import json
import os
import tempfile
from contextlib import suppress
from typing import Final

from bleepstore.domain.digests import crc_function
from bleepstore.domain.types import BlobRef
from bleepstore.storage.erasure import placement, sealed
from bleepstore.storage.erasure.code import Code
from bleepstore.storage.erasure.disk import READ_BLOCKS_MAX, DiskUnavailable, Fragment, FragmentDamaged
from bleepstore.storage.erasure.disks import fragment
from bleepstore.storage.erasure.layout import SETS, Layout, Member, Node, UnreadableLayout

REF: Final = BlobRef("4f" + "0c" * 15)
CODE: Final = Code(2, 1)
_CONTENTS: Final = (b"", b"abc", bytes(range(200)))


def fragment_file(content: bytes, ref: BlobRef = REF, code: Code = CODE, position: int = 1) -> bytes:
    trailer = fragment.Trailer(ref, code, position)
    trailer.update(content)
    return content + trailer.finish(len(content) * code.data)


def read_file(stored: bytes, first_block: int = 0, count: int = READ_BLOCKS_MAX) -> tuple[Fragment, bytes]:
    with tempfile.TemporaryFile() as file:
        os.write(file.fileno(), stored)
        return fragment.Reader(file.fileno(), REF, CODE).read(first_block, count)


def read_fragment(data: bytes) -> bool:
    """Return whether the bytes are a fragment, after correcting the footer's checksum. Its content must be a seed's."""
    checksum = crc_function("CRC32C")(data[-fragment.FOOTER_BYTES : -4], 0).to_bytes(4)
    with suppress(FragmentDamaged, DiskUnavailable):
        found, content = read_file(data[:-4] + checksum)
        assert content in _CONTENTS
        assert (len(content), found.code) == (CODE.fragment_bytes(found.blob_bytes), CODE)
        assert found.position < CODE.width
        return True
    return False


def read_layout(data: bytes) -> bool:
    """Return whether the bytes are a layout. An accepted layout must be usable.

    The bytes are also tried with a correct checksum, and with their sets repeated, so that seeds can be short.
    """
    with suppress(UnreadableLayout):
        Layout.load(data)
    try:
        fields = json.loads(data)
        del fields["checksum"]
        stored = sealed.dump(fields | {"sets": (fields["sets"] * SETS)[:SETS]}, fields["format"])
    except ValueError, TypeError, KeyError, RecursionError:
        return False
    try:
        layout = Layout.load(stored)
    except UnreadableLayout:
        return False
    assert Layout.load(layout.dump()) == layout
    assert {len(set(layout.disks_of(number))) for number in range(SETS)} == {layout.target.width}
    placement.survives_loss(layout, layout.target, {disk: index for index, disk in enumerate(layout.disks_of(0))})
    return True


def _layout_seed(nodes: str, sets: tuple[tuple[int, ...], ...]) -> bytes:
    disks = tuple(Member(f"d{index}", nodes[index : index + 1], "/d", 9) for index in range(3))
    return Layout("p", 1, CODE, disks, sets, tuple(Node(name, f"{name}:1", "i") for name in nodes)).dump()


FRAGMENT_SEEDS: Final = [fragment_file(content) for content in _CONTENTS]
FRAGMENT_WORDS: Final = (fragment.MAGIC, b"\0", b"\1", b"\2", b"\xff", b"\xff" * 8, bytes(8), bytes.fromhex(REF))
LAYOUT_SEEDS: Final = [_layout_seed("", ((0, 1, 2), (2, 0, 1))), _layout_seed("abc", ((0, 1), (1, 2)))]
LAYOUT_WORDS: Final = (b"00", b"03", b"ff", b'"d0"', b'"a"', b"0", b"2", b"-")
