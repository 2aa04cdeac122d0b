"""The codec's parity bytes are a stored format, so these tests compare them with an independent calculation."""

from __future__ import annotations

import subprocess
import sys
from functools import reduce
from itertools import combinations
from operator import xor
from random import Random

import pytest

from bleepstore.storage.erasure import codec, isa_l
from bleepstore.storage.erasure.code import BLOCK_BYTES, Code

CODES = [Code(1, 2), Code(2, 1), Code(3, 2), Code(4, 2)]


def multiply(left: int, right: int) -> int:
    """Multiply in GF(256) with the polynomial 0x11D."""
    product = 0
    for bit in range(8):
        product ^= left if right >> bit & 1 else 0
        left = left << 1 ^ (0x11D if left & 0x80 else 0)
    return product


INVERSE = {one: other for one in range(1, 256) for other in range(1, 256) if multiply(one, other) == 1}


def test_the_parity_of_a_known_blob_never_changes() -> None:
    assert codec.encode(Code(4, 2), b"BleepStore") == [
        b"Ble", b"epS", b"tor", b"e\0\0", bytes.fromhex("75cead"), bytes.fromhex("e2c74e"),
    ]  # fmt: skip


@pytest.mark.parametrize("code", [Code(2, 1), Code(4, 2), Code(2, 8), Code(16, 8)], ids=str)
@pytest.mark.parametrize("block_bytes", [1, 130])  # ISA-L uses vector instructions only for longer blocks
def test_parity_follows_the_cauchy_matrix(code: Code, block_bytes: int) -> None:
    blocks = codec.encode(code, Random(1).randbytes(code.data * block_bytes))
    for row in range(code.data, code.width):
        assert blocks[row] == bytes(
            reduce(xor, (multiply(INVERSE[row ^ column], blocks[column][at]) for column in range(code.data)))
            for at in range(block_bytes)
        )


@pytest.mark.parametrize("code", CODES, ids=str)
@pytest.mark.parametrize(("stripes", "rest"), [(0, 0), (0, 1), (1, 0), (1, -1), (2, 7)])
def test_any_data_positions_give_the_blob(code: Code, stripes: int, rest: int) -> None:
    blob = Random(2).randbytes(stripes * code.data * BLOCK_BYTES + rest)
    fragments = codec.encode(code, blob)
    assert [len(each) for each in fragments] == [code.fragment_bytes(len(blob))] * code.width
    for positions in combinations(range(code.width), code.data):
        left = {position: fragments[position] for position in positions}
        assert codec.decode(code, left, len(blob)) == blob
        for lost in {*range(code.width)} - {*positions} if code.data > 1 else ():
            assert codec.rebuild(code, left, lost) == fragments[lost]


@pytest.mark.parametrize("libraries", [isa_l.LIBRARIES, ()], ids=["directly", "through PyECLib"])
def test_the_widest_code_is_rebuilt_whether_or_not_isa_l_is_found(monkeypatch, request, libraries) -> None:
    code = Code(16, 8)
    blob = Random(3).randbytes(code.data * (BLOCK_BYTES + 33))
    fragments = codec.encode(code, blob)
    monkeypatch.setattr(isa_l, "LIBRARIES", libraries)
    isa_l._library.cache_clear()
    request.addfinalizer(isa_l._library.cache_clear)
    assert isa_l.combine(b"\1", [b"x"], [memoryview(bytearray(1))]) == bool(libraries)
    assert codec.encode(code, blob) == fragments
    left = {at: memoryview(bytearray(fragments[at])) for at in range(code.width) if at % 3}
    assert [codec.rebuild(code, left, lost) for lost in range(0, code.width, 3)] == fragments[::3]
    assert codec.decode(code, left, len(blob)) == blob


@pytest.mark.parametrize("blocks", [{0: b"ab"}, {0: b"ab", 2: b"a"}], ids=["too few", "unequal"])
def test_blocks_that_cannot_be_decoded_are_an_error(blocks: dict[int, bytes]) -> None:
    with pytest.raises(ValueError, match="needs equally many blocks"):
        codec.decode(Code(2, 1), blocks, 4)


@pytest.mark.ci
def test_without_pyeclib_copies_work_and_a_code_names_the_extra() -> None:
    program = """
import sys
sys.modules["pyeclib"] = None
from bleepstore.storage.erasure.codec import Code, encode, require
require(Code(1, 2))
print([bytes(each) for each in encode(Code(1, 1), b"a")])
require(Code(4, 2))
"""
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=False)
    assert done.stdout == "[b'a', b'a']\n"
    assert "the code 4+2 needs the extra" in done.stderr
    assert "install 'pyeclib" in done.stderr
