"""Measures the worst-case cost of parsing the longest and most hostile inputs, and of writing a listing."""

from __future__ import annotations

import itertools
import subprocess
import sys
from functools import partial

from bleepstore.domain.ranges import parse_range
from bleepstore.domain.types import ListQuery, Page
from bleepstore.s3 import xml
from tests import ROOT
from tests.limits.conftest import Figure
from tests.limits.cost import cost_s
from tests.unit.auth import signed_headers as signing
from tests.unit.auth.chunks import tiny_chunks
from tests.unit.auth.examples import authenticate
from tests.unit.config.default_buckets import refuse_far_too_many
from tests.unit.domain import read_headers as conditions
from tests.unit.domain.policy import documents as policies
from tests.unit.domain.read_headers import LONG_RANGES
from tests.unit.s3 import request_documents as documents
from tests.unit.s3.listed_versions import PEOPLE, version
from tests.unit.s3.long_headers import read_long_headers

# This runs in a separate process, because earlier benchmarks have already raised this process's peak memory.
PEAK_GROWTH_KIB = """
from pathlib import Path
from tests.unit.s3.request_documents import READERS, refuse, without_end
def peak_kib():
    return int(Path("/proc/self/status").read_text().partition("VmHWM:")[2].split()[0])
for _, read, _ in READERS:
    refuse(read, b"<a>")  # loads lxml and the readers, which are not part of the measurement
before_kib = peak_kib()
for root, read, _ in READERS:
    for document in without_end(root):
        refuse(read, document)
print(peak_kib() - before_kib)
"""


def test_long_headers_are_cheap_to_parse(figure: Figure) -> None:
    """S-23, S-29"""
    worst_s = max(cost_s(partial(signing.refusal, signing.signed_but_for(*pair))) for pair in signing.HOSTILE)
    figure("CPU to refuse a signature with a 64 KiB header", worst_s, "s", at_most=0.05)
    many = [*signing.signed(), *signing.many_headers()]
    took_s = cost_s(partial(authenticate, "GET", "/key", many))
    figure("CPU to check a signature among 20,000 headers", took_s, "s", at_most=0.1)
    worst_s = max(cost_s(partial(parse_range, header, 10)) for header in LONG_RANGES)
    figure("CPU to read a 64 KiB Range header", worst_s, "s", at_most=0.05)
    worst_s = max(
        cost_s(partial(conditions.read, **{name: header}))
        for name in ("if_match", "if_none_match", "if_modified_since", "if_unmodified_since")
        for header in conditions.LONG_CONDITIONS
    )
    figure("CPU to read a 64 KiB conditional header", worst_s, "s", at_most=0.05)
    figure("CPU for 40 readings of 64 KiB upload headers", cost_s(read_long_headers), "s", at_most=1)


def test_cost_of_tiny_chunks_grows_linearly(figure: Figure) -> None:
    for feed_bytes, how in ((1, "byte by byte"), (1 << 20, "all at once")):
        few_s, many_s = (cost_s(partial(tiny_chunks, count, feed_bytes), rounds=3) for count in (2_000, 20_000))
        figure(f"CPU for ten times as many tiny chunks, sent {how}", many_s / max(few_s, 0.002), "times", at_most=20)


def test_hostile_xml_is_cheap_to_reject(figure: Figure) -> None:
    """S-03, S-04"""
    worst_s = max(
        cost_s(partial(documents.refuse, read, documents.hostile(trick, root, body)))
        for root, read, body in documents.READERS
        for trick in documents.HOSTILE
    )
    figure("CPU to refuse a hostile XML document", worst_s, "s", at_most=0.1)
    worst_s = max(
        cost_s(partial(documents.refuse, read, document))
        for root, read, _ in documents.READERS
        for document in documents.without_end(root)
    )
    figure("CPU to refuse an XML document of up to 4 MB", worst_s, "s", at_most=0.1)
    # Each document is up to 4 MB, and the parser's copy of it takes as much again.
    growth_kib = int(subprocess.check_output([sys.executable, "-c", PEAK_GROWTH_KIB], cwd=ROOT))
    figure("memory to refuse XML documents of up to 4 MB", growth_kib / 1024, "MiB", at_most=24)
    took_s = cost_s(partial(documents.refuse, documents.complete, documents.TOO_MANY_CHILDREN))
    figure("CPU to refuse a list of parts with 62,000 elements", took_s, "s", at_most=0.2)


def test_longest_lists_are_cheap_to_parse_and_write(figure: Figure) -> None:
    """S-04"""
    took_s = cost_s(partial(documents.complete, documents.LONGEST_PART * 10_000))
    figure("CPU to read a list of 10,000 parts", took_s, "s", at_most=1)
    page = Page(tuple(version(f"some folder/key&{number:06d}") for number in range(1000)))
    write = partial(xml.listings.list_objects_result, ListQuery("b"), page, marker="", directory=PEOPLE)
    worst_s = max(cost_s(partial(write, encode=encode)) for encode in (False, True))
    figure("CPU to write a listing of 1,000 keys", worst_s, "s", at_most=0.03)
    # Comparing each name with all the others would take half a minute.
    figure("CPU to refuse 100,000 default buckets", cost_s(refuse_far_too_many, rounds=1), "s", at_most=5)


def test_longest_policies_are_cheap_to_evaluate(figure: Figure) -> None:
    """R-35: with regular expressions, some of these policies would take seconds."""
    blanks = itertools.count()

    def ask(text: str) -> None:
        policies.verdict_on_a_long_request(text + " " * next(blanks))  # a different string each time avoids the cache

    worst_s = max(cost_s(partial(ask, policies.costly_policy(changes))) for changes in policies.COSTLY)
    figure("CPU to read and evaluate the longest bucket policy", worst_s, "s", at_most=0.2)
