"""Measure the console on a large bucket, and the latency of another client's PUTs meanwhile.

    python -m loadtests.features.console [--objects 1000000] [--rounds 3]

The server has one worker, so every PUT competes with the console. The other client writes 1 KiB every 5 ms. Times are
until the last byte of the HTML, and are medians over the rounds.
"""

from __future__ import annotations

import argparse
import html
import http.client
import re
import statistics
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial
from pathlib import Path

import requests

from loadtests.support import filling, peers
from loadtests.support.measure import quantile
from tests.support.footprint import own_bytes
from tests.support.ports import free_port
from tests.support.servers import RunningServer

PAUSE_S = 0.005
ROUND_S = 3.0
CLICK_S = 0.2  # between the pages that the visitor opens
BUCKET = f"/buckets/{filling.BUCKET}"


class Visitor:
    def __init__(self, url: str, server: peers.Server) -> None:
        self._url, self._session = url, requests.Session()
        (token,) = re.findall('name="csrf" value="(.*?)"', self.get("/login"))
        form = {"csrf": token, "access_key": server.signer.access_key, "secret_key": server.signer.secret_key}
        self._session.post(f"{url}/login", form).raise_for_status()

    def get(self, path: str) -> str:
        response = self._session.get(self._url + path, allow_redirects=False)
        assert response.status_code == 200, response.text
        return str(response.text)

    def search(self, query: str) -> None:
        """Search until the first hits arrive, or to the end of the bucket."""
        page = self.get(f"{BUCKET}/search?{query}")
        while "<tr data-name" not in page and (more := re.search('hx-get="(.*?)"', page)):
            page = self.get(html.unescape(more[1]))


def timed(work: Callable[[], object]) -> float:
    """Repeat the work for a round, and return its median duration in ms."""
    durations, until_s = [], time.perf_counter() + ROUND_S
    while (began_s := time.perf_counter()) < until_s:
        work()
        durations.append((time.perf_counter() - began_s) * 1_000)
        time.sleep(CLICK_S)
    return statistics.median(durations)


def beside_puts(server: peers.Server, work: Callable[[], object]) -> tuple[float, float, float]:
    """Return the work's duration, and the median and p99 of the PUTs, in ms."""
    path, latencies = server.signer.head("PUT", f"/{filling.BUCKET}/written").split()[1].decode(), []
    with (
        closing(http.client.HTTPConnection(server.target.host, server.target.port)) as connection,
        ThreadPoolExecutor(1) as pool,
    ):
        running = pool.submit(timed, work)
        while not running.done():
            sent_s = time.perf_counter()
            connection.request("PUT", path, bytes(1_024))
            assert connection.getresponse().read() == b""
            latencies.append((time.perf_counter() - sent_s) * 1_000)
            time.sleep(PAUSE_S)
    return running.result(), statistics.median(latencies), quantile(sorted(latencies), 0.99)


def memory_mb(pid: int) -> float:
    return own_bytes(pid) / 1e6


def unopened(folder: Path, bind: str) -> tuple[float, float]:
    """Return the ms until a server's first response, and its memory in MB."""
    server = RunningServer(folder, ("--server.console_bind", bind)).start()
    try:
        time.sleep(1)
        return server.started_s * 1_000, memory_mb(server.pid)
    finally:
        server.terminate()


def compare(cases: Mapping[str, Callable[[], tuple[float, ...]]], rounds: int, *columns: str) -> None:
    """Run the cases in turn, and print the medians of their figures."""
    figures = defaultdict(list)
    for name in [*cases] * rounds:
        figures[name].append(cases[name]())
    print(" " * 28 + "".join(f"{each:>12}" for each in columns))
    for name, rows in figures.items():
        print(
            f"{name:28}" + "".join(f"{statistics.median(each):12.1f}" for each in zip(*rows, strict=True)), flush=True
        )


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(prog="python -m loadtests.features.console", description=__doc__)
    parser.add_argument("--objects", type=int, default=1_000_000)
    parser.add_argument("--rounds", type=int, default=3)
    options, bind = parser.parse_args(arguments), f"127.0.0.1:{free_port()}"
    with tempfile.TemporaryDirectory() as name:
        data = Path(name) / "data"
        starts = {"console off": partial(unopened, data, ""), "console on, never opened": partial(unopened, data, bind)}
        compare(starts, 2 * options.rounds + 1, "start ms", "MB")
        filling.fill(data / "metadata.db", "keys", 0, options.objects)
        with peers.bleepstore(Path(name), ("--server.console_bind", bind), "1") as server:
            assert server.target.pid is not None
            began_s = time.perf_counter()
            visitor = Visitor(f"http://{bind}", server)
            print(f"first login: {time.perf_counter() - began_s:.1f} s, then {memory_mb(server.target.pid):.1f} MB")
            works: dict[str, Callable[[], object]] = {
                "nothing": lambda: None,
                "page of 100 folders": partial(visitor.get, BUCKET),
                "page of 100 objects": partial(visitor.get, f"{BUCKET}?prefix=folder-50/"),
                "a hundredth, sorted by size": partial(visitor.get, f"{BUCKET}?prefix=folder-50/&sort=-size"),
                "first hits, 1 key in 1,000": partial(visitor.search, "name=object-000777"),
                "all names, no hit": partial(visitor.search, "name=nowhere"),
                "a tenth of the tags, no hit": partial(visitor.search, "tag=nowhere&prefix=folder-1"),
            }
            cases = {case: partial(beside_puts, server, work) for case, work in works.items()}
            compare(cases, options.rounds, "ms", "PUT p50", "PUT p99")
    return 0


if __name__ == "__main__":
    raise SystemExit(main())
