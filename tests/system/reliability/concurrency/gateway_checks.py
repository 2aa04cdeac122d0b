"""Races in a gateway. A gate stops the server at a system call, or a proxy at a request, so each happens every time."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

from botocore.exceptions import ClientError

from tests.api.origins.services import new_bucket, started
from tests.support.commands import administered
from tests.support.fault_proxy import ALWAYS, Exchange, Fault, passing
from tests.support.origins import Attached, files_in, with_origins, write_files
from tests.support.servers import RunningServer
from tests.support.waiting import wait_until
from tests.system.power.gate import HOLD, PASS, Call, Gate

BUCKET = "files"


class Site:
    def __init__(self, gate: Gate, server: RunningServer, root: Path) -> None:
        server.client().create_bucket(Bucket=BUCKET)
        self.gate, self.bucket, self.folder = gate, Attached(server, BUCKET), root / BUCKET

    @classmethod
    @contextmanager
    def started(cls, start: Callable[..., RunningServer], root: Path) -> Iterator[Site]:
        root.mkdir()
        with closing(Gate(root)) as gate:
            server = gate.submit(lambda: start(args=("--gateway", str(root)), environ=administered())).result()
            try:
                yield cls(gate, server, root)
            finally:
                server.kill9()

    def during_a_write[T](self, work: Callable[[], T], wait_s: float) -> T:
        """Begin `work` when a PUT has put its file in place but has no row yet. The PUT goes on after `wait_s` at most."""
        self.gate.set_rule(lambda call: HOLD if (call.action, call.path) == ("sync", BUCKET) else PASS)
        with ThreadPoolExecutor(2) as threads:
            try:
                write = threads.submit(self.bucket.put, "key", b"new bytes", Metadata={"of": "new"})
                wait_until(lambda: self.gate.held, "the sync of the folder")
                assert (self.folder / "key").read_bytes() == b"new bytes"
                wait([result := threads.submit(work)], wait_s)
            finally:
                self.gate.release()
            write.result()
            return result.result()


def check_change_just_before_the_swap(site: Site, operation: str) -> None:
    """Another program replaces a file after the server's last look at it. The client's condition no longer holds."""
    etag, pending = site.bucket.put("key", b"ours"), [write_files(site.folder.parent, {"next": b"theirs"}) / "next"]

    def replace_the_file(call: Call) -> int:
        if call.action == "rename" and pending:
            pending.pop().rename(site.folder / "key")
        return PASS

    site.gate.set_rule(replace_the_file)
    code = _code_of(getattr(site.bucket.s3, operation), IfMatch=etag)
    assert files_in(site.folder) == {"key": b"theirs"}, "the other program's change is lost"
    assert code == "PreconditionFailed"
    assert site.bucket.get("key") == b"theirs"


def check_scan_during_a_write(site: Site, wait_s: float) -> None:
    def scan() -> Any:
        site.bucket.run("scan")
        return site.bucket.head("key")["Metadata"]

    assert site.during_a_write(scan, wait_s) == {"of": "new"}, "the scan took the write for another program's"


def check_read_during_a_write(site: Site, wait_s: float) -> None:
    site.bucket.put("key", b"old", Metadata={"of": "old"})
    found = site.during_a_write(lambda: site.bucket.s3.get_object(Bucket=BUCKET, Key="key"), wait_s)
    assert (found["Body"].read(), found["Metadata"]) == (b"new bytes", {"of": "new"}), (
        "the headers are not the object's"
    )


def check_read_of_a_key_that_is_always_rewritten(
    start: Callable[..., RunningServer], folder: Path, wait_s: float
) -> None:
    """Each request for the bytes reaches the service only after another PUT of the key, or after `wait_s`."""
    with started("bleepstore", folder) as service, ThreadPoolExecutor(1) as writer:
        origin, writes = new_bucket("bleepstore", service), []

        def write_first(exchange: Exchange) -> None:
            writes.append(writer.submit(bucket.put, "key", b"%d" % len(writes)))
            wait(writes, wait_s)
            passing(exchange)

        with origin.proxy:
            server = start(environ=with_origins(old=origin.origin({"writable": True})))
            bucket = Attached(server, BUCKET).attach("old")
            bucket.put("key", b"first")
            origin.proxy.add(Fault(write_first, "GET", ("/key",), times=ALWAYS))
            assert not _code_of(bucket.s3.get_object), "the writers have starved the reader"
            assert all(each.result() for each in writes)


def check_folder_without_its_mark(site: Site) -> None:
    """An empty folder takes the bucket's place, as after an unmount."""
    site.bucket.put("key", b"bytes", Metadata={"only": "in the row"})
    away = site.folder.rename(site.folder.parent.with_name("away"))
    site.folder.mkdir()
    refusal = site.bucket.refusal("scan")
    assert site.bucket.keys() == ["key"], "the scan took the missing folder for an empty one"
    assert "lacks its mark" in refusal
    assert {_code_of(each) for each in (site.bucket.s3.get_object, site.bucket.s3.put_object)} == {"ServiceUnavailable"}
    site.folder.rmdir()
    away.rename(site.folder)
    site.bucket.run("scan")
    assert site.bucket.head("key")["Metadata"] == {"only": "in the row"}


def _code_of(call: Callable[..., object], **parameters: str) -> str:
    try:
        call(Bucket=BUCKET, Key="key", **parameters)
    except ClientError as error:
        return str(error.response["Error"]["Code"])
    return ""
