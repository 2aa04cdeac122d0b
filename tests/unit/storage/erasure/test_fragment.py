"""The file format of a fragment."""

from __future__ import annotations

import os
import random
import struct

import pytest
from awscrt.checksums import crc32c
from hypothesis import given, strategies as st

from bleepstore.domain.types import BlobRef
from bleepstore.storage.erasure import isa_l
from bleepstore.storage.erasure.code import BLOCK_BYTES, Code
from bleepstore.storage.erasure.disk import DiskUnavailable, Fragment, FragmentDamaged
from bleepstore.storage.erasure.disks import fragment
from tests.fuzz.erasure import CODE, REF, fragment_file, read_file

BLOCKS = random.Random(0).randbytes(2 * BLOCK_BYTES)
TABLE_START = len(BLOCKS)


def test_format_1_does_not_change() -> None:
    """Released servers have written this format. The same example is in specs/erasure.md."""
    stored = bytes.fromhex(
        "616263 c222e0b1 42534652 01020101 0000000000000006 4f0c0c0c0c0c0c0c0c0c0c0c0c0c0c0c cbe5f9cd"
    )
    assert fragment_file(b"abc") == stored
    assert read_file(stored) == (Fragment(CODE, 1, 6), b"abc")
    assert fragment_file(bytes(2 * BLOCK_BYTES))[TABLE_START:][:8].hex() == "da062e51b1a9e270"


def test_the_checksums_are_the_same_without_isa_l(monkeypatch: pytest.MonkeyPatch) -> None:
    stored = fragment_file(BLOCKS + b"short")
    monkeypatch.setattr(isa_l, "_crc32_iscsi", lambda: None)
    assert fragment_file(BLOCKS + b"short") == stored


def test_every_flipped_bit_and_every_change_of_length_is_damage() -> None:
    stored = fragment_file(b"abc")
    flipped = [(int.from_bytes(stored) ^ 1 << bit).to_bytes(len(stored)) for bit in range(8 * len(stored))]
    shortened = [part for cut in range(1, len(stored) + 1) for part in (stored[:-cut], stored[cut:])]
    for damaged in (*flipped, *shortened, stored + b"\0", stored * 2, bytes(len(stored))):
        with pytest.raises(FragmentDamaged):
            read_file(damaged)


def test_a_block_in_the_wrong_place_is_damage_even_with_its_checksum() -> None:
    stored = fragment_file(BLOCKS)
    table, footer = stored[TABLE_START:][:8], stored[TABLE_START + 8 :]
    swapped = BLOCKS[BLOCK_BYTES:] + BLOCKS[:BLOCK_BYTES] + table[4:] + table[:4]
    others = (fragment_file(BLOCKS, position=2), fragment_file(BLOCKS, ref=BlobRef("00" * 16)))
    for body in (swapped, *(each[: -fragment.FOOTER_BYTES] for each in others)):
        with pytest.raises(FragmentDamaged, match="block 0"):
            read_file(body + footer)


@pytest.mark.parametrize("first", [0, 1])
def test_several_blocks_are_verified_together_and_damage_in_any_is_named(first: int) -> None:
    content = BLOCKS * 2 + b"short"
    stored, rest = fragment_file(content), content[first * BLOCK_BYTES :]
    entries = struct.unpack_from(">5I", stored, len(content))[first:]
    assert fragment._combined(entries, fragment._seed(REF, CODE, 1), first, len(rest)) == crc32c(rest)
    for block in range(first, 5):
        for at in (block * BLOCK_BYTES, len(content) + 4 * block):  # in the block, and in its entry
            with pytest.raises(FragmentDamaged, match=f"block {block}"):
                read_file(stored[:at] + bytes([stored[at] ^ 1]) + stored[at + 1 :], first_block=first, count=5)


def test_a_file_under_the_wrong_name_is_damage() -> None:
    for stored in (fragment_file(b"abc", ref=BlobRef("00" * 16)), fragment_file(b"abc", code=Code(2, 2))):
        with pytest.raises(FragmentDamaged, match="holds fragment 1 of blob"):
            read_file(stored)


def test_a_newer_format_is_not_taken_for_damage(monkeypatch: pytest.MonkeyPatch) -> None:
    with monkeypatch.context() as newer:
        newer.setattr(fragment, "FORMAT", 2)
        stored = fragment_file(b"abc")
    with pytest.raises(DiskUnavailable, match="format 2 and was written by a newer version"):
        read_file(stored)


def test_a_range_of_a_large_fragment_needs_little_of_its_table(monkeypatch: pytest.MonkeyPatch) -> None:
    stored, lengths, pread = fragment_file(bytes(8 * BLOCK_BYTES)), [], os.pread
    monkeypatch.setattr(fragment, "_TAIL_BYTES", fragment.FOOTER_BYTES + 4)
    monkeypatch.setattr(os, "pread", lambda fd, length, start: lengths.append(length) or pread(fd, length, start))
    assert read_file(stored, first_block=3, count=1)[1] == bytes(BLOCK_BYTES)
    assert lengths == [fragment.FOOTER_BYTES + 4, BLOCK_BYTES, 4]


@given(st.integers(0, 1 << 24), st.integers(-5, 5))
def test_the_size_of_a_fragment_follows_from_the_size_of_its_file(blocks: int, more: int) -> None:
    size = max(0, blocks * BLOCK_BYTES + more)
    assert fragment.content_bytes(fragment.file_bytes(size)) == size
