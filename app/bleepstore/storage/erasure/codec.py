"""Computes parity and recovers lost blocks, with the Cauchy Reed-Solomon code of ISA-L. code.py draws the stripes.

The arithmetic runs in ISA-L directly (isa_l.py), with factors that PyECLib has computed. PyECLib does all the work only
if that library is not found.

PyECLib puts a header in front of each block that it returns, and expects that header on each block that it is given.
The disks store bare blocks, so the stored format depends only on the code's arithmetic. A header depends only on the
code, the position and the block's length, so this module obtains it by encoding a stripe of zeros.

All functions are thread-safe. Copies do not need PyECLib.
"""

from __future__ import annotations

import functools
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Final

from bleepstore.config.kinds import ConfigError
from bleepstore.storage.erasure import isa_l, memory
from bleepstore.storage.erasure.code import BLOCK_BYTES, Code
from bleepstore.util import extras, syscalls

if TYPE_CHECKING:
    from pyeclib.ec_iface import ECDriver

ALGORITHM: Final = "isa_l_rs_cauchy"  # part of the stored format
RETAINED_BYTES: Final = 24 << 20
HEADERS_CACHED: Final = 16  # combinations of code and block length
FACTORS_CACHED: Final = 1_024  # combinations of sources and a rebuilt position


def require(code: Code) -> None:
    """Raise ConfigError if `code` needs PyECLib and the package is not usable."""
    if code.data > 1:
        _driver(code)


def encode(code: Code, data: bytes | memoryview) -> list[memoryview]:
    """Return, for each position of `code`, its blocks of the stripes in `data`: read-only, and aligned for direct I/O.

    `data` must start at a stripe, and must end at a stripe or at the end of the blob.
    """
    view, size_bytes = memoryview(data), code.fragment_bytes(len(data))
    if code.data == 1:
        copy = memory.aligned(size_bytes)
        copy[:] = view
        return [copy.toreadonly()] * code.width
    pieces, at = [memory.aligned(size_bytes) for _ in range(code.width)], 0
    for start in range(0, size_bytes, BLOCK_BYTES):
        block_bytes = min(BLOCK_BYTES, size_bytes - start)
        for piece in pieces[: code.data]:
            block, at = view[at : at + block_bytes], at + block_bytes
            padded = block if len(block) == block_bytes else bytes(block).ljust(block_bytes, b"\0")
            piece[start : start + block_bytes] = padded
    compute(code, dict(enumerate(pieces[: code.data])), dict(enumerate(pieces[code.data :], code.data)))
    return [piece.toreadonly() for piece in pieces]


def decode(code: Code, blocks: Mapping[int, bytes], size_bytes: int) -> bytes:
    """Return the `size_bytes` bytes of a blob that are in consecutive stripes.

    `blocks` maps at least `code.data` positions to their blocks of these stripes.
    """
    if code.data == 1:
        return next(iter(blocks.values()))[:size_bytes]
    chosen = _choose(code, blocks)
    piece_bytes = len(chosen[min(chosen)])
    lost = {position: memory.aligned(piece_bytes) for position in range(code.data) if position not in chosen}
    compute(code, chosen, lost)
    pieces = [lost[position] if position in lost else chosen[position] for position in range(code.data)]
    return interleave(pieces)[:size_bytes]


def interleave(pieces: Sequence[memoryview]) -> bytes:
    """Return the first block of each piece, then the second of each, and so on."""
    starts = range(0, len(pieces[0]), BLOCK_BYTES)
    return b"".join([piece[start : start + BLOCK_BYTES] for start in starts for piece in pieces])


def rebuild(code: Code, blocks: Mapping[int, bytes | memoryview], position: int) -> bytes:
    """Return one position's blocks of consecutive stripes, which is faster than to decode and encode them.

    `blocks` maps at least `code.data` other positions to their blocks of these stripes. `code` must not be copies.
    """
    chosen = _choose(code, blocks)
    rebuilt = memory.blank(len(chosen[min(chosen)]))
    compute(code, chosen, {position: rebuilt.getbuffer()})
    return rebuilt.getvalue()


def compute(code: Code, sources: Mapping[int, memoryview], results: Mapping[int, memoryview]) -> None:
    """Fill the buffers of some positions, given the same stripes of exactly `code.data` other positions."""
    factors = b"".join([_factors(code, tuple(sources), position) for position in results])
    if not isa_l.combine(factors, list(sources.values()), list(results.values())):
        for position, result in results.items():
            result[:] = _reconstruct(code, sources, position)


@functools.lru_cache(FACTORS_CACHED)
def _factors(code: Code, sources: tuple[int, ...], position: int) -> bytes:
    """Return the factor with which each source contributes to `position`.

    The code is linear, and treats each offset of a stripe's blocks separately. At an offset where one source has a 1 and
    the others have a 0, PyECLib therefore rebuilds that source's factor.
    """
    return _reconstruct(code, {each: bytes(each == other for other in sources) for each in sources}, position)


def _reconstruct(code: Code, blocks: Mapping[int, bytes | memoryview], position: int) -> bytes:
    driver, chosen = _driver(code), _choose(code, blocks)
    size_bytes, pieces = len(chosen[min(chosen)]), []
    for start in range(0, size_bytes, BLOCK_BYTES):
        (block,) = driver.reconstruct(_with_headers(code, chosen, start), [position])
        pieces.append(memoryview(block)[-min(BLOCK_BYTES, size_bytes - start) :])
    return b"".join(pieces)


def _choose(code: Code, blocks: Mapping[int, bytes | memoryview]) -> dict[int, memoryview]:
    """Return the blocks of `code.data` positions. Data positions are preferred, because they need no arithmetic."""
    chosen = {position: memoryview(blocks[position]) for position in sorted(blocks)[: code.data]}
    if len(chosen) < code.data or len(set(map(len, chosen.values()))) != 1:
        raise ValueError(f"the code {code} needs equally many blocks from {code.data} positions")
    return chosen


def _with_headers(code: Code, blocks: Mapping[int, memoryview], start: int) -> list[bytes]:
    """Return the block at offset `start` of each position, in the form that PyECLib expects."""
    stripe = {position: each[start : start + BLOCK_BYTES] for position, each in blocks.items()}
    return [_headers(code, len(block))[position] + block for position, block in stripe.items()]


@functools.lru_cache(HEADERS_CACHED)
def _headers(code: Code, block_bytes: int) -> tuple[bytes, ...]:
    return tuple(block[:-block_bytes] for block in _driver(code).encode(bytes(block_bytes * code.data)))


@functools.cache
def _driver(code: Code) -> ECDriver:
    try:
        from pyeclib.ec_iface import ECDriver, ECDriverError
    except ImportError as error:
        if not syscalls.IS_LINUX:
            raise ConfigError(f"storage.erasure: the code {code} needs Linux") from error
        raise ConfigError(extras.needs(f"storage.erasure: the code {code}", "erasure")) from error
    # glibc keeps freed memory for reuse only up to twice the size of the largest block that has been freed. Without
    # this, every stripe gets new pages from the kernel, and the page faults make encoding nine times slower.
    bytes(RETAINED_BYTES // 2)
    try:
        return ECDriver(k=code.data, m=code.parity, ec_type=ALGORITHM)
    except ECDriverError as error:
        raise ConfigError(
            f"storage.erasure: the code {code} needs ISA-L, which this build of PyECLib lacks: install PyECLib's wheel"
        ) from error
