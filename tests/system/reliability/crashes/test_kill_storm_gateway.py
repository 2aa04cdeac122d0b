"""R-02 for a gateway: after every kill, each file is the whole result of a write, and no acknowledged write is lost."""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

import pytest

from tests.conftest import StartServer
from tests.support.commands import administered
from tests.support.origins import Attached, files_in
from tests.support.servers import RunningServer
from tests.system.reliability import aftermath
from tests.system.reliability.caller import Caller
from tests.system.reliability.crashes.history import ABSENT, History, State
from tests.system.reliability.crashes.storm import Plan, Storm
from tests.system.reliability.crashes.writers import BUCKET, Tally, Unexpected, Writer, path
from tests.system.reliability.ticks import tick

PLAN = Plan(uptime_s=(0.1, 0.5), cycles_min=40, writes_min=1_600)
CHAINS = 2


def state_of(body: bytes) -> State:
    return State(hashlib.md5(body).hexdigest(), hashlib.sha256(body).hexdigest(), len(body))


class FileWriter(Writer):
    """`links` has the acknowledged numbers of each chain, in which a write increases the number that it has read."""

    def __init__(self, caller: Caller, history: History, tally: Tally, seed: int, links: set[tuple[str, int]]) -> None:
        super().__init__(caller, history, tally, seed)
        self._links = links
        del self._operations[self.put_version]
        self._operations[self.extend_chain] = 25

    def copy(self) -> None:
        """The copy gets an MD5 as its ETag, which only the source's bytes tell."""
        source, target = self._key(), self._key()
        etag, body = self._get(source)
        if etag and source != target:
            headers = {"x-amz-copy-source": path(source), "x-amz-copy-source-if-match": etag}
            self._write(
                "copy", target, state_of(body), lambda: self._caller.call("PUT", path(target), headers=headers),
                lambda reply: state_of(body).etag in reply.text("ETag"),
            )  # fmt: skip

    def extend_chain(self) -> None:
        key = f"chain/{self._dice.randrange(CHAINS)}"
        etag, old = self._get(key)
        number = int(old.split()[0]) + 1 if etag else 0
        body = b"%d %b" % (number, self._dice.randbytes(self._dice.choice((20, 100_000))))
        headers = {"if-match": etag} if etag else {"if-none-match": "*"}
        if self._write(
            "conditional", key, state_of(body), lambda: self._caller.call("PUT", path(key), body, headers=headers),
            lambda _: True,
        ):  # fmt: skip
            with self._tally.lock:
                if (key, number) in self._links:
                    self._tally.complaints.append(f"lost: two writers have given {key} the number {number}")
                self._links.add((key, number))

    def _get(self, key: str) -> tuple[str, bytes]:
        reply = self._caller.call("GET", path(key))
        if reply.status not in (200, 404):
            raise Unexpected(f"{key}: {reply}")
        return reply.headers.get("etag", ""), reply.body


class GatewayStorm(Storm):
    buckets = (BUCKET,)

    def __init__(self, server: RunningServer, folder: Path) -> None:
        super().__init__(server, PLAN)
        self.history = History(loses_etags=True)
        self._folder = folder
        self._links: set[tuple[str, int]] = set()

    def writer(self, caller: Caller, seed: int) -> Writer:
        return FileWriter(caller, self.history, self.report.tally, seed, self._links)

    def check(self, keys: Sequence[str]) -> None:
        """Check the files first. A file whose write was cut off may be served only after a scan."""
        for key in keys:
            file = self._folder / key
            seen = replace(state_of(file.read_bytes()), etag="") if file.exists() else ABSENT
            complaint = self.history.complaint(key, seen, tick(), tick())
            self.report.tally.complain(complaint and f"{complaint}, as a file")
        Attached(self._server, BUCKET).run("scan")
        super().check(keys)


@pytest.mark.full
@pytest.mark.timeout(1_800)
def test_no_file_is_lost_or_torn_in_forty_kills(start_server: StartServer, tmp_path: Path) -> None:
    (root := tmp_path / "root").mkdir()
    server = start_server("--gateway", str(root), workers=3, environ=administered())
    storm = GatewayStorm(server, root / BUCKET)
    report = storm.run()
    print(report)
    assert report.tally.complaints == []
    assert (report.kills, report.worker_kills > 0, report.tally.cut_off > 0) == (PLAN.cycles_min, True, True)
    assert set(report.tally.acknowledged) == {"put small", "put large", "conditional", "upload", "copy", "delete"}
    assert aftermath.complaints_of_listing(server, storm.history) == []
    # This includes what is left in `.bleepstore`.
    assert {name: state_of(body).sha256 for name, body in files_in(root).items()} == {
        f"{BUCKET}/{key}": state.sha256 for key, state in storm.history.states().items()
    }
    aftermath.abort_uploads(server)
    server.kill9()
    aftermath.run(server, "fsck")
    aftermath.sweep(server)
    assert aftermath.complaints_of_disk(server.data_dir, ()) == []
