"""The fast path and the WSGI path must agree on response bytes, connection closing, log events and metrics.

The tests are known to fail for each of these faults in the fast path: a missing header, a connection that stays open
when it must close, a missing log event, a byte that is counted but not sent, and a lost client address.
"""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.api.security.auth_matrix import Scene
from tests.api.security.fuzz import Fuzzer
from tests.support.cases import ci_except, full_except
from tests.support.servers import RunningServer
from tests.system.server.certificates import self_signed
from tests.system.server.fast_path.way_checks import AGAIN, FLAGS, STALL_TIMEOUT, assert_no_differences, check_repeated
from tests.system.server.fast_path.ways import Case, Ways, both_ways, events
from tests.system.server.fast_path.ways_callers import GROUPS, cases_of, stalls
from tests.system.server.fast_path.ways_corpus import ROOT, seed
from tests.system.server.http.framing_checks import REFUSED, SMUGGLED
from tests.system.server.http.smuggling import ambiguous

PIPELINED = 12
FUZZ_SEED = 20


class Scenes:
    """Seeds the first server, and keeps the upload id that the fuzzer's requests need."""

    def __init__(self) -> None:
        self.upload_id = ""

    def __call__(self, server: RunningServer) -> None:
        seed(server)
        client = server.client()
        client.create_bucket(Bucket="scene")
        client.put_object(Bucket="scene", Key="there", Body=b"as it was")
        self.upload_id = client.create_multipart_upload(Bucket="scene", Key="there")["UploadId"]

    def scene(self) -> Scene:
        return Scene(0, ROOT, "scene", "there", self.upload_id)


@pytest.fixture(scope="module")
def scenes() -> Scenes:
    return Scenes()


@pytest.fixture(scope="module", params=["plain", pytest.param("tls", marks=pytest.mark.full)])
def ways(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory, scenes: Scenes) -> Iterator[Ways]:
    home = tmp_path_factory.mktemp("ways")
    with both_ways(home, scenes, *FLAGS, certificate=self_signed(home) if request.param == "tls" else None) as both:
        yield both


@pytest.mark.parametrize("group", ci_except(GROUPS, "reads", "writes"))
def test_fast_and_wsgi_paths_return_the_same_responses(ways: Ways, group: str) -> None:
    assert_no_differences(ways.differences(cases_of(group)))


@pytest.mark.ci
@pytest.mark.parametrize("group", full_except(["reads", "writes", "callers"], "callers"))
def test_fast_and_wsgi_paths_agree_on_pipelined_requests(ways: Ways, group: str) -> None:
    """Requests for both paths are pipelined, so the server has received more of them than it has served."""
    wires = [case.steps[0] for case in cases_of(group) if not case.ends]
    streams = [b"".join(wires[at : at + PIPELINED]) for at in range(0, len(wires), PIPELINED)]
    listing = b"GET /public?list-type=2 HTTP/1.1\r\nHost: localhost\r\n\r\n"
    found = [
        ways.streams_differ(stream[:cut] + listing) for stream in streams for cut in (len(stream), len(stream) // 2)
    ]
    assert_no_differences([each for each in found if each] + ways.differences_in_log() + ways.differences_in_metrics())


@pytest.mark.parametrize(
    "flags",
    [
        ("--storage.encrypted_at_rest", "true", "--storage.inline_max_bytes", "0", "--server.region", ""),
        ("--auth.enabled", "false", "--observability.metrics", "false", "--observability.health_check", "false"),
    ],
)
@pytest.mark.full
def test_fast_and_wsgi_paths_agree_with_non_default_settings(tmp_path: Path, flags: tuple[str, ...]) -> None:
    with both_ways(tmp_path, seed, *FLAGS, *flags) as both:
        cases = [case for group in (*GROUPS.values(), stalls) for case in group() if len(case.steps) == 1]
        found = [f"{case.name}: {difference}" for case in cases if (difference := both.streams_differ(case.steps[0]))]
        assert_no_differences(found + both.differences_in_log() + both.differences_in_metrics())


@pytest.mark.ci
@pytest.mark.parametrize(
    "group", [each if each == "callers" else pytest.param(each, marks=pytest.mark.full) for each in GROUPS]
)
def test_fast_and_wsgi_paths_agree_on_repeated_requests(ways: Ways, group: str) -> None:
    """Repeated request heads are cached, but only on the fast path."""
    check_repeated(ways, [case for case in cases_of(group) if len(case.steps) == 1 and not case.ends])


@pytest.mark.full
def test_fast_and_wsgi_paths_both_time_out_a_stalled_body(tmp_path: Path) -> None:
    with both_ways(tmp_path, seed, STALL_TIMEOUT, "1") as both:
        assert_no_differences(both.differences(list(stalls())))
        check_repeated(both, list(stalls()))


def test_fast_and_wsgi_paths_reject_the_same_request_heads(ways: Ways) -> None:
    """S-21: neither path serves the request that follows a rejected head."""
    assert_no_differences(
        ways.differences([Case(name, status, (sent + SMUGGLED,)) for name, (sent, status, _) in REFUSED.items()])
    )
    assert "smuggled" not in ways.short.log() + ways.long.log()


@pytest.mark.ci
def test_fast_and_wsgi_paths_agree_on_where_a_request_ends(ways: Ways) -> None:
    """S-21: neither path serves a request that is hidden inside a body or after a malformed one."""
    found = [f"{name}: {difference}" for name, sent in ambiguous() if (difference := ways.streams_differ(sent))]
    assert_no_differences(found + ways.differences_in_log() + ways.differences_in_metrics())
    assert "smuggled" not in ways.short.log() + ways.long.log()


@pytest.mark.ci
@pytest.mark.parametrize(
    "count",
    [
        100,
        pytest.param(2_000, marks=pytest.mark.full),
        pytest.param(50_000, marks=[pytest.mark.nightly, pytest.mark.timeout(3_600)]),
    ],
)
def test_fast_and_wsgi_paths_agree_on_fuzzed_requests(ways: Ways, scenes: Scenes, count: int) -> None:
    """S-24: both paths agree on requests that were mutated before and after signing, each sent several times."""
    found = []
    for attempt in Fuzzer(scenes.scene(), FUZZ_SEED).attempts(count):
        difference = ways.streams_differ(attempt.wire * AGAIN)
        if difference:
            found.append(f"{attempt.name}: {difference}")
    assert_no_differences(found + ways.differences_in_log() + ways.differences_in_metrics())
    assert not [event for event in events(ways.short) if event.get("status") == 500]
    assert not [server.log_path for server in ways.servers if "Traceback" in server.log()]
