"""Tests the calculations and reports of `make compare`, and the requests that it prepares."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from bleepstore.config import load_config
from bleepstore.metadata.sqlite.cache import ENTRY_BYTES
from loadtests.compare import main
from loadtests.support import cases, peers, report, results, setups, wrk
from loadtests.support.measure import Job
from loadtests.support.prepare import Signer
from loadtests.support.results import ratios
from tests.support.components import require_python
from tests.unit.loadtests.made_up import a_comparison, one_round

LENGTH_DIGITS = 8


def test_ratios_pair_measurements_from_the_same_round() -> None:
    ours = [one_round(300.0), one_round(800.0), one_round(500.0)]
    theirs = [one_round(100.0), one_round(400.0), one_round(100.0)]
    spread = ratios(ours, theirs, "ops_per_s")
    assert spread is not None
    assert (spread.least, spread.median, spread.most) == (2.0, 3.0, 5.0)


def test_a_round_that_failed_on_either_server_has_no_ratio() -> None:
    failed = one_round(0.0, None, errors=1, first_error="no answer")
    spread = ratios([one_round(300.0), failed], [one_round(100.0), one_round(100.0)], "ops_per_s")
    assert spread is not None
    assert (spread.least, spread.most) == (3.0, 3.0)
    assert ratios([failed], [one_round()], "ops_per_s") is None
    assert ratios([one_round(1.0, None)], [one_round()], "server_cpu_us") is None


@pytest.mark.parametrize(
    ("ops_per_s", "client_cpu_us", "server_cpu_us", "is_bound"),
    [
        (10_000, 50, 100, False),  # the client uses a quarter of the two cores
        (20_000, 50, 60, True),  # the client uses half of the two cores
        (1_000, 50, 40, True),  # the client uses little CPU, but more than the server
        (1_000, 50, None, False),  # the server's CPU time is unknown, as for a remote server
        (20_000, 50, None, True),
    ],
)
def test_a_client_using_much_cpu_or_more_than_the_server_is_the_bottleneck(
    ops_per_s: float, client_cpu_us: float, server_cpu_us: float | None, is_bound: bool
) -> None:
    assert results.client_is_the_limit(ops_per_s, client_cpu_us, server_cpu_us, cores=2) is is_bound


def test_the_table_shows_the_spread_of_ratios_and_flags_unreliable_figures() -> None:
    ours = [one_round(3_000.0, 50.0), one_round(2_000.0, 50.0, client_cpu_us=500.0, others_share=0.2, ran_out=True)]
    table = report.text(a_comparison(ours, [one_round(), one_round()]))
    assert "2.50 (2.00 – 3.00)" in table
    assert "0.50 (0.50 – 0.50)" in table
    assert "client-bound: CPU decides; others took 10%; all requests sent early" in table
    assert "50.0" in table  # the memory of one worker
    assert "kernel  " in table


def test_a_comparison_round_trips_through_its_json_file(tmp_path: Path) -> None:
    comparison = a_comparison([one_round()], [one_round(500.0, None)])
    results.write(comparison, tmp_path / "all.json")
    assert results.read(tmp_path / "all.json") == comparison
    (tmp_path / "all.json").write_text('{"servers": []}')
    with pytest.raises(ValueError, match="no comparison"):
        results.read(tmp_path / "all.json")


def test_a_saved_report_accepts_another_baseline_and_exits_with_1_on_errors(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    path = tmp_path / "all.json"
    results.write(a_comparison([one_round()], [one_round(500.0)]), path)
    assert main(["--report", str(path), "--base", "bleepstore", "--no-plots"]) == 0
    assert "0.50 (0.50 – 0.50)" in capsys.readouterr().out
    results.write(a_comparison([one_round()], [one_round(errors=1, first_error="status 500")]), path)
    assert main(["--report", str(path), "--no-plots"]) == 1
    assert "FAILED: status 500" in capsys.readouterr().out


@pytest.mark.full
def test_plots_are_written_as_png_files_and_a_self_contained_html_page(tmp_path: Path) -> None:
    require_python("matplotlib")
    results.write(a_comparison([one_round()], [one_round(500.0)]), tmp_path / "all.json")
    assert main(["--report", str(tmp_path / "all.json")]) == 0
    pictures = sorted(tmp_path.glob("*.png"))
    assert [each.name for each in pictures] == [
        f"all-{name}.png" for name in ("cpu", "latency", "memory", "throughput")
    ]
    assert all(each.read_bytes().startswith(b"\x89PNG") for each in pictures)
    page = (tmp_path / "all.html").read_text()
    assert page.count('src="data:image/png;base64,') == len(pictures)
    assert "http://" not in page
    assert "https://" not in page


def test_cases_are_chosen_by_pattern_and_million_key_cases_only_explicitly() -> None:
    assert [case.name for case in cases.chosen()] == list(cases.DEFAULT)
    assert {case.name for case in cases.chosen(["GET-1KiB-16*"])} == {
        f"GET-1KiB-16{kind}" for kind in ("", "-header", "-fresh", "-uncached", "-batched")
    }
    names = {case.name for case in cases.chosen(everything=True)}
    assert {"GET-1KiB-1000", "PUT-256MiB-1", "LIST-1e5-16", "UPLOAD-64MiB-4", "DELETE-1KiB-256"} <= names
    assert not any("1e6" in name for name in names)
    assert [case.name for case in cases.chosen(["LIST-1e6-16"])] == ["LIST-1e6-16"]
    with pytest.raises(ValueError, match="no case is called"):
        cases.chosen(["GET-2KiB-*"])


@pytest.mark.parametrize(("size_bytes", "count"), cases.UNCACHED.values())
def test_an_uncached_case_reads_four_times_as_much_as_a_worker_caches(size_bytes: int, count: int) -> None:
    assert count * (ENTRY_BYTES + size_bytes) >= 4 * load_config({}, {}).storage.cache_max_bytes


def test_no_two_threads_of_wrk_are_given_the_same_request(tmp_path: Path) -> None:
    requests = [b"GET /%d HTTP/1.1\r\n\r\n" % number for number in range(95, 105)]
    wrk.write_requests(tmp_path, Job("PUT", requests, b"body", repeats=False), threads=3)
    read: list[bytes] = []
    for number in range(3):
        content = (tmp_path / str(number)).read_bytes()
        while content:
            length = int(content[:LENGTH_DIGITS])
            read.append(content[LENGTH_DIGITS : LENGTH_DIGITS + length])
            content = content[LENGTH_DIGITS + length :]
    assert sorted(read) == sorted(requests)
    assert (tmp_path / "body").read_bytes() == b"body"


def test_wrk_threads_share_requests_when_there_are_too_few(tmp_path: Path) -> None:
    wrk.write_requests(tmp_path, Job("LIST", [b"GET / HTTP/1.1\r\n\r\n"], b"", repeats=True), threads=2)
    assert (tmp_path / "0").read_bytes() == (tmp_path / "1").read_bytes() != b""


def test_non_2xx_and_short_responses_count_as_errors() -> None:
    told = {
        "requests": 100, "bytes": 150_000, "elapsed_s": 2.0, "ran_out": False, "p50_us": 500, "p95_us": 900, "p99_us": 1_000,
        "connect": 0, "read": 2, "write": 0, "status": 10, "timeout": 0, "counts": [50, 51],
    }  # fmt: skip
    seen = wrk.answers(json.dumps(told), cpu_s=0.5, answer_bytes_min=1_024)
    assert (seen.requests, seen.errors, seen.first_error) == (90, 12, "10 of kind status, 2 of kind read")
    assert (seen.p50_s, seen.p99_s, seen.cpu_s, seen.counts) == (0.0005, 0.001, 0.5, [50, 51])
    seen = wrk.answers(json.dumps(told), cpu_s=0.5, answer_bytes_min=4_096)
    assert (seen.requests, seen.errors) == (0, 102)


def test_a_request_is_signed_in_the_query_or_in_the_header() -> None:
    signer = Signer("http://127.0.0.1:9000", "access", "secret-key-0123456789", "us-east-1")
    head = signer.head("PUT", "/b/a key", 5, headers=[("x-amz-copy-source", "/b/k")]).decode()
    assert head.startswith("PUT /b/a%20key?X-Amz-Algorithm=")
    assert "X-Amz-SignedHeaders=host%3Bx-amz-copy-source" in head
    assert head.count("Host: 127.0.0.1:9000\r\n") == 1
    assert "x-amz-copy-source: /b/k\r\nContent-Length: 5\r\n\r\n" in head
    head = signer.head("GET", "/b", query=[("list-type", "2"), ("prefix", "a b/")], in_header=True).decode()
    assert head.startswith("GET /b?list-type=2&prefix=a%20b%2F HTTP/1.1\r\nHost: 127.0.0.1:9000\r\n")
    assert "x-amz-content-sha256: UNSIGNED-PAYLOAD\r\n" in head
    assert "authorization: AWS4-HMAC-SHA256 Credential=access/" in head


def test_a_peer_is_specified_by_url_keys_and_an_optional_pid() -> None:
    peer = peers.foreign("other=http://10.0.0.1:9000,ACCESS,SECRET,42")
    assert (peer.name, peer.target.host, peer.target.port, peer.target.pid) == ("other", "10.0.0.1", 9000, 42)
    assert (peer.signer.endpoint, peer.signer.access_key, peer.signer.secret_key) == (
        "http://10.0.0.1:9000",
        "ACCESS",
        "SECRET",
    )
    assert peers.foreign("other=http://h,A,S").target.pid is None
    for wrong in ("http://h,A,S", "other=https://h,A,S", "other=http://h,A", "bleepstore=http://h,A,S"):
        with pytest.raises(ValueError, match="a peer is"):
            peers.foreign(wrong)


def test_a_setup_is_a_list_of_features() -> None:
    assert setups.setup("plain") == setups.PLAIN
    assert setups.setup("deployed,sse") == setups.ENCRYPTED
    assert setups.setup("sse,tls").name == "tls,sse"
    with pytest.raises(ValueError, match="a setup is"):
        setups.setup("ssl")


@pytest.mark.parametrize(
    ("flags", "expected"),
    [
        ("", cases.DEPLOYED),
        ("--peers minio,floor", cases.DEPLOYED),
        ("--setup plain", cases.DEFAULT),
        ("--peers garage", cases.DEFAULT),
    ],
)
def test_the_default_cases_depend_on_the_setup(
    flags: str, expected: list[str], capsys: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(SystemExit):
        main(["--list-cases", *flags.split()])
    assert sorted(line.split()[0] for line in capsys.readouterr().out.splitlines() if "*" in line) == sorted(expected)


def test_a_plain_peer_is_never_compared_with_a_deployed_server(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit):
        main(["--peers", "garage", "--setup", "tls"])
    assert "only --setup plain" in capsys.readouterr().err


def test_the_summary_has_a_column_for_each_setup_and_no_ratio_after_an_error() -> None:
    plain = a_comparison([one_round(2_000.0), one_round(4_000.0)], [one_round(), one_round(closed=7)])
    tls = a_comparison([one_round()], [one_round(errors=1, first_error="status 500")])
    tls.conditions["setup"] = "tls"
    summary = report.markdown([plain, tls])
    assert "| plain | tls |\n|---|---:|---:|\n| GET-1KiB-16 | 3.00 (2.00–4.00) | failed |" in summary
    assert "| GET-1KiB-16 | 3,000 | 1,000 | 100 | 100 | 3.0 | 3.0 |" in summary
    assert "peer: closed 7 connections" in summary
