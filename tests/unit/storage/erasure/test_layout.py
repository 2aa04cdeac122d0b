"""The stored form of a layout, and its validation."""

from __future__ import annotations

import json
from dataclasses import replace

import pytest

from bleepstore.storage.erasure import sealed
from bleepstore.storage.erasure.code import Code
from bleepstore.storage.erasure.layout import SETS, Layout, Member, NewerLayout, Node, UnreadableLayout

A, B = Member("da", "a", "/disk", 100), Member("db", "b", "/disque é", 200)
NODES = Node("a", "10.0.0.1:9300", "ia"), Node("b", "10.0.0.2:9300", "ib")
LAYOUT = Layout("p", 7, Code(1, 2), (A, B), ((0, 1), (1, 0)) * (SETS // 2), NODES)


def test_format_1_does_not_change() -> None:
    """Released servers have written this format."""
    stored = (
        '{"checksum":"2b41c1b5","code":[1,2],"disks":[{"id":"da","node":"a","path":"/disk","size_bytes":100},'
        '{"id":"db","node":"b","path":"/disque \\u00e9","size_bytes":200}],"format":1,'
        '"nodes":[{"address":"10.0.0.1:9300","id":"a","incarnation":"ia"},'
        '{"address":"10.0.0.2:9300","id":"b","incarnation":"ib"}],'
        '"pool":"p","sets":[' + ",".join(['"0001","0100"'] * 128) + '],"version":7}'
    ).encode()
    assert (LAYOUT.dump(), Layout.load(stored)) == (stored, LAYOUT)
    assert Layout.load(json.dumps(json.loads(stored), indent=2).encode()) == LAYOUT


def test_a_flipped_bit_never_gives_another_layout_or_a_newer_format() -> None:
    stored = LAYOUT.dump()
    for offset in (*range(400), *range(len(stored) - 30, len(stored))):
        damaged = bytearray(stored)
        damaged[offset] ^= 1 << offset % 3
        with pytest.raises(UnreadableLayout, match="damaged"):
            Layout.load(bytes(damaged))


def test_a_newer_format_is_refused_by_name() -> None:
    with pytest.raises(NewerLayout, match="format 3 and was written by a newer version"):
        Layout.load(sealed.dump({"something": "else"}, 3))


@pytest.mark.parametrize("stored", [b"", b"[]", b"{}", b"\xff", b"[" * 60_000, sealed.dump({}, 1)], ids=len)
def test_other_content_is_damage(stored: bytes) -> None:
    with pytest.raises(UnreadableLayout, match="damaged"):
        Layout.load(stored)


@pytest.mark.parametrize(
    ("changes", "fault"),
    [
        ({"pool": ""}, "missing or is not text"),
        ({"disks": (A, replace(B, path=["x"]))}, "missing or is not text"),
        ({"version": 0}, "version"),
        ({"version": True}, "version"),
        ({"version": "8"}, "version"),
        ({"disks": (A, replace(B, size_bytes=-1))}, "size of a disk"),
        ({"code": Code(0, 2)}, "1 to 16 data fragments"),
        ({"code": Code(1, 9)}, "at most 8 parity"),
        ({"disks": tuple(replace(A, id=str(n)) for n in range(257))}, "1 to 256 disks"),
        ({"nodes": tuple(Node(str(n), str(n), "i") for n in range(65))}, "at most 64 nodes"),
        ({"disks": (A, replace(B, id="da"))}, "2 disks have the id da"),
        ({"nodes": (*NODES, Node("a", "x:1", "i"))}, "2 nodes have the id a"),
        ({"nodes": (*NODES, replace(NODES[0], id="c"))}, "2 nodes have the address"),
        ({"nodes": NODES[:1]}, "node 'b', which is not listed"),
        ({"sets": LAYOUT.sets[1:]}, "255 sets"),
        ({"sets": ((),) * SETS}, "do not suit the code"),
        ({"code": Code(3, 0)}, "do not suit the code"),
        ({"sets": (*LAYOUT.sets[1:], (0, 0))}, "set 255"),
        ({"sets": (*LAYOUT.sets[1:], (0, 2))}, "set 255"),
        ({"sets": (*LAYOUT.sets[1:], (0,))}, "set 255"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_a_layout_that_breaks_a_rule_is_refused_despite_its_checksum(changes: dict[str, object], fault: str) -> None:
    with pytest.raises(UnreadableLayout, match=fault):
        Layout.load(replace(LAYOUT, **changes).dump())
