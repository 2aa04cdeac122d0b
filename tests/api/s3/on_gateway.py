"""Makes each shared server of the S3 tests a gateway to a directory: `BLEEPSTORE_TEST_GATEWAY=1 pytest tests/api/s3`.

A test that fails after the server has named one of REFUSALS is reported as skipped, with that refusal. The tests in
DIFFERENCES must fail. Every other test must pass.
"""

from __future__ import annotations

import http.client
import re
from collections.abc import Callable, Collection, Generator
from pathlib import Path
from typing import Any

import pytest

from tests.support.servers import RunningServer

VARIABLE = "BLEEPSTORE_TEST_GATEWAY"

REFUSALS = re.compile(
    r"(?<=writable origin cannot have )(versioning|lifecycle rules|Object Lock|encryption|a quota|rewinds or forks)"
    r"|(?<=bucket cannot have )Object Lock"
    r"|(?<=writable origin does not support )[\w ]+"
    r"|no path has an empty part|a part of its path has more than \d+ bytes|one of its folders is a file"
    r"|a folder has that name|a key that ends with a slash is a folder"
    r"|it follows an origin, which takes only plain S3 writes"  # so no report or log can go there
)
_NO_PARTS = "a file has no parts, and its upload is gone"
DIFFERENCES = {
    "test_part_has_its_own_checksum_and_the_objects_checksum_type": _NO_PARTS,
    "test_object_and_parts_report_the_uploads_checksum_type": _NO_PARTS,
    "test_a_range_has_a_checksum_only_if_it_is_exactly_one_part": _NO_PARTS,
    "test_only_an_aborted_upload_can_be_aborted_again": "a completed upload counts as aborted, because its parts are freed",
}


def runs_there(fixtures: Collection[str]) -> bool:
    """Return whether a test gets its servers only from the fixtures `server` and `crowd`."""
    return "endpoint" in fixtures and not {"start_server", "shared_server", "encrypting"}.intersection(fixtures)


def sharing(share: Callable[..., RunningServer], new_folder: Callable[[], Path]) -> Callable[..., RunningServer]:
    """Return a replacement for the fixture `shared_server`, which gives each of its servers a root."""
    roots: dict[str, Path] = {}

    def share_gateway(*args: str, **fields: Any) -> RunningServer:
        configuration = repr((args, fields))
        if configuration not in roots:
            roots[configuration] = new_folder()
        return share("--gateway", str(roots[configuration]), *args, **fields)

    return share_gateway


class Refusals:
    """A plugin that reads the errors which Python's HTTP client receives. boto3, urllib and raw.py use that client."""

    def __init__(self) -> None:
        self._seen: list[str] = []

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_protocol(self, item: pytest.Item) -> Generator[None, object, object]:
        read = http.client.HTTPResponse.read

        def reading(response: http.client.HTTPResponse, *arguments: Any) -> bytes:
            data = read(response, *arguments)
            if response.status >= 400:
                self._seen += (each[0] for each in REFUSALS.finditer(data.decode(errors="replace")))
            return data

        self._seen = []
        if reason := DIFFERENCES.get(getattr(item, "originalname", "")):
            item.add_marker(pytest.mark.xfail(reason=reason, strict=True))
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(http.client.HTTPResponse, "read", reading)
            return (yield)

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_runtest_makereport(
        self, item: pytest.Item, call: pytest.CallInfo[None]
    ) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        report = yield
        if report.failed and call.excinfo:
            # A shared fixture raises its first error again, without a request.
            repeated = REFUSALS.search(str(call.excinfo.value))
            if refusal := self._seen[0] if self._seen else repeated and repeated[0]:
                report.outcome, report.longrepr = "skipped", (__file__, 0, f"A gateway refuses: {refusal}")
        return report
