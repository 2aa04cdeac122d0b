"""Tests the setups with several disks or nodes: their names, their tables, and how requests are spread over nodes."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from contextlib import ExitStack
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from bleepstore.config import load_config
from loadtests import idle
from loadtests.compare import main
from loadtests.support import cases, report, setups
from loadtests.support.client import Target
from loadtests.support.measure import Job, run_clients
from loadtests.support.results import Cell
from loadtests.support.usage import Usage
from tests.support.ports import free_port
from tests.support.waiting import PATIENCE_S
from tests.unit.loadtests.made_up import a_comparison, one_round

HOSTS = [f"127.0.0.{number}" for number in (1, 2, 3, 4)]
Seen = list[tuple[str, int]]  # the node and the number of each request, in the order of their arrival


@pytest.fixture
def nodes() -> Iterator[tuple[Target, Seen]]:
    seen: Seen = []

    class Node(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_GET(self) -> None:
            seen.append((self.connection.getsockname()[0], int(self.path[1:])))
            self.wfile.write(b"HTTP/1.1 204 No Content\r\n\r\n")

    port = free_port()
    with ExitStack() as stack:
        for host in HOSTS:
            server = stack.enter_context(ThreadingHTTPServer((host, port), Node))
            threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
            stack.callback(server.shutdown)
        yield Target(HOSTS[0], port, None, other_nodes=tuple((host, 0) for host in HOSTS[1:])), seen


@pytest.mark.parametrize(("clients", "count"), [(1, 9), (2, 2), (4, 7), (16, 101)])
def test_every_request_is_sent_once_and_each_node_gets_its_share(
    nodes: tuple[Target, Seen], clients: int, count: int
) -> None:
    target, seen = nodes
    job = Job("GET", [b"GET /%d HTTP/1.1\r\n\r\n" % number for number in range(count)], b"", repeats=False)
    answers = run_clients(target, job, clients, 2, PATIENCE_S)
    assert (answers.requests, answers.errors) == (count, 0)
    in_turn = [(HOSTS[number % len(HOSTS)], number) for number in range(count)]
    assert (seen if clients == 1 else sorted(seen, key=lambda each: each[1])) == in_turn


@pytest.mark.parametrize("objects", [cases.SDK_OBJECTS, cases.SDK_OBJECTS_ON_NODES])
def test_the_objects_that_are_read_do_not_fit_into_a_workers_cache(objects: dict[int, int]) -> None:
    assert min(size * count for size, count in objects.items()) > load_config({}, {}).storage.cache_max_bytes


@pytest.mark.parametrize("count", [1, 4])
def test_no_node_reads_an_object_again_before_it_has_read_all_others(count: int) -> None:
    places = [cases.place_in_turn(number, 100, count) % 100 for number in range(100 * count)]
    assert all(sorted(places[node::count]) == list(range(100)) for node in range(count))


def test_disks_and_nodes_combine_with_other_features_but_not_with_each_other() -> None:
    assert setups.setup("deployed,disks") == setups.DISKS
    assert setups.setup("latency,nodes,deployed").title == "deployed,nodes,latency"
    for wrong in ("disks,nodes", "latency", "disks,latency"):
        with pytest.raises(ValueError, match="a setup is"):
            setups.setup(wrong)


def test_the_default_cases_are_those_of_the_summary(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit):
        main(["--list-cases", "--setup", "nodes"])
    marked = {line.split()[0] for line in capsys.readouterr().out.splitlines() if "*" in line}
    assert marked == {name for pair in cases.REDUNDANT.values() for name in pair}


def test_nodes_are_left_out_on_a_machine_without_namespaces(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    assert main(["--setup", "deployed,nodes", "--only", "minio", "--data-dir", str(tmp_path)]) == 2
    assert "the setup deployed,nodes is left out, because it needs " in capsys.readouterr().err


def test_the_summary_pairs_get_with_put_and_shows_what_a_request_costs() -> None:
    comparison = a_comparison([], [])
    comparison.conditions["setup"] = setups.DISKS.name
    get, put = cases.REDUNDANT["4 KiB, one client"]
    comparison.cells = [
        Cell(get, "bleepstore", "own", [one_round(2_000.0)]),
        Cell(put, "bleepstore", "own", [one_round(500.0, 900.0, rqlited_cpu_us=600.0, written_bytes=430_000.0)]),
        *(Cell(case, "peer", "own", [one_round(written_bytes=35_000.0, device_bytes=6e4)]) for case in (get, put)),
    ]
    summary = report.markdown([comparison])
    assert "| deployed,disks |\n|---|---:|\n| 4 KiB, one client | 2.00 / 0.50 |" in summary
    assert "| PUT 4 KiB, one client | 500 | 1,000 | 900 (rqlited 600) | 100 | 430 | 35.0 (device 60) |" in summary


def test_idle_figures_are_scaled_to_a_core_and_a_day() -> None:
    figures = idle.Figures([3.0, 9.0, 4.0], 60.0, Usage(3.0, 1.2, 1_000_000), None)
    _, row = idle.rows({(setups.setup("disks"), "bleepstore"): figures})
    assert row == ["Four disks, bleepstore", "4.0 (3.0–9.0)", "5.00 (rqlited 2.00)", "1.440", "–"]
