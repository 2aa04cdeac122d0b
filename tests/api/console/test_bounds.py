"""R-35: small objects and forms that would expand to much work are refused with the reason, or shown more simply."""

from __future__ import annotations

import resource
import subprocess

import pytest

from bleepstore.console.errors import Failure
from bleepstore.console.objects import markdown, tables
from bleepstore.util.child_python import bare_environ, start_module
from tests.api.console.site import at
from tests.support.waiting import eventually

MARKDOWN = {
    "memory": ("|a" * 250 + "\n" + "|-" * 250 + "\n" + "a\n" * 250 + "\n"),
    "size": "[a]: /" + "x" * 20_000 + "\n\n" + "[a] " * 100,
}


@pytest.mark.full
@pytest.mark.parametrize("limit", MARKDOWN)
def test_markdown_beyond_a_limit_is_shown_as_text(site, root, limit):
    bucket = site.bucket({"plain.md": "# é <b>", "costly.md": "<b>\n\n" + MARKDOWN[limit]})
    assert "shown as text.</p><pre>&lt;b&gt;" in root.get(at(bucket, "/preview", key="costly.md")).text[:1_000]
    assert "<h1>é &lt;b&gt;</h1>" in root.get(at(bucket, "/preview", key="plain.md")).text


def test_the_cpu_time_for_markdown_is_limited_before_the_text_is_read():
    with start_module(markdown.__name__, environ=bare_environ(), stdin=subprocess.PIPE) as process:
        assert eventually(lambda: resource.prlimit(process.pid, resource.RLIMIT_CPU) == (2, 2))


@pytest.mark.parametrize(("page", "query"), [("/preview", {"key": "a.json"}), ("", {"prefix": "é/" * 340})])
def test_indentation_and_breadcrumbs_stay_small(site, root, page, query):
    response = root.get(at(site.bucket({"a.json": "[" * 100_000}), page, **query))
    assert (response.status_code, len(response.content) < 200_000) == (200, True)


@pytest.mark.parametrize("value", [b"[%s1]" % (b"[]," * 30_000), b"1" * 5_000], ids=len)
def test_a_record_that_is_costly_to_parse_is_refused(value):
    with pytest.raises(Failure, match="too complex"):
        tables.from_records(b'{"a":%s}\n' % value, False)


@pytest.mark.parametrize(
    ("fields", "status", "words"),
    [
        ({"etag": ["a"] * 10_000, "policy": "x" * 200_000}, 200, ""),
        ({"etag": ["a"] * 10_100}, 413, "10,100 fields"),
        ({"to_folder": "x" * 20_000}, 413, "16 KiB"),
        ({"policy": "x" * 300_000}, 413, "256 KiB"),
        ({"name": b"\xff"}, 400, "UTF-8"),
    ],
)
def test_the_fields_of_a_form_are_limited(site, root, fields, status, words):
    path = at(site.bucket(), "/ask/delete")
    from_page = root.request("POST", path, data={"item": "a", "csrf": root.csrf, **fields})
    for response in (from_page, root.post(path, item="a", **fields)):
        assert (response.status_code, words in response.text) == (status, True)
