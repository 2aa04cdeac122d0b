"""R-35: measures the memory and CPU time that the most expensive short inputs need."""

from __future__ import annotations

import tarfile
import tracemalloc
from contextlib import suppress

from bleepstore.core.archives.tar_reader import EXTENDED_MAX_BYTES, RECORDS_MAX, TarReader
from bleepstore.domain.errors import InvalidRequest
from bleepstore.s3.views.objects.downloads import LIST_MAX_BYTES, _keys_in
from tests.api.s3.tars import entry
from tests.limits.conftest import Figure
from tests.limits.cost import cost_s


def test_invalid_key_list_is_rejected_with_little_memory(figure: Figure) -> None:
    """The benchmark fails with `json.loads`, which builds the whole structure in memory."""
    peaks = []
    for item in ("[[[]]]", '"ab"', "1.5"):
        body = f"[{','.join([item] * (LIST_MAX_BYTES // (len(item) + 1) - 1))}]".encode()
        tracemalloc.start()
        with suppress(InvalidRequest):
            _keys_in(body)
        peaks.append(tracemalloc.get_traced_memory()[1])
        tracemalloc.stop()
    figure("memory to refuse 4 MiB that are no list of keys", max(peaks) / (1 << 20), "MiB", at_most=6)


def test_longest_extended_tar_header_is_cheap_to_parse(figure: Figure) -> None:
    """The benchmark fails if the parser slices the records off the buffer one by one."""
    record = b"256 a=".ljust(EXTENDED_MAX_BYTES // RECORDS_MAX - 1, b"v") + b"\n"
    packed = entry(tarfile.XHDTYPE, record * RECORDS_MAX) + entry(tarfile.REGTYPE)
    took_s = cost_s(lambda: TarReader(packed, 1 << 30).next_file())
    figure("CPU to read a tar's longest extended header", took_s, "s", at_most=0.02)
