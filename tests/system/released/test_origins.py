"""Tests that the current server serves, copies and detaches the origins that a released version had attached.

`python -m tests.system.released.test_origins` writes the archive with the code of this checkout. Its `origin/` has the files
that all of its buckets serve.
"""

from __future__ import annotations

import json
import shutil
from pathlib import Path

import pytest

from tests.support import replication
from tests.support.commands import command
from tests.support.origins import Attached, with_origins, write_files
from tests.support.waiting import wait_until
from tests.system.released.dump import differences, dump
from tests.system.released.make import local_server, pack
from tests.system.released.stores import recorded, resumed

NAME = "origin-v0.20/schema8-local"
# Buckets store the absolute path of their origin. This one stays the same wherever the archive is unpacked.
ORIGIN = Path("/proc/self/cwd/origin")
FILES = {key: key.encode() * 9_000 for key in ("a.txt", "b/c.json", "d e+f", "g", "ü/名前.html")} | {"small": b"x"}
# The state of each bucket in the archive, and the number of its objects whose bytes only the origin has.
STATES = {
    "following": ("following", 5),
    "taken-over": ("taken-over", 4),
    "detached": ("detached", 0),
    "copying": ("following", 4),
}


def make() -> Path:
    """Kill a server that has a bucket in each of STATES, while it copies the last one."""
    with local_server(with_origins(files=ORIGIN)) as server:
        write_files(server.cwd / ORIGIN.name, FILES)
        s3 = server.start().client()
        following, taken_over, detached, copying = buckets = [Attached(server, name) for name in STATES]
        following.attach("files", copy="on-read").get("a.txt")
        wait_until(lambda: following.run("scan")["uncopied"] == len(FILES) - 1, "the copy")
        following.attach("files", copy="never")  # or the dump would copy the rest
        for each in (taken_over, detached):
            each.attach("files").run("take-over")
        detached.run("detach")
        s3.put_object(Bucket="taken-over", Key="a.txt", Body=b"replaced")
        s3.delete_object(Bucket="taken-over", Key="small")
        s3.put_bucket_versioning(Bucket="taken-over", VersioningConfiguration=replication.ON)
        s3.put_object(Bucket="taken-over", Key="g", Body=b"hides an uncopied version")
        taken_over.run("scan")
        copying.attach("files")
        (server.cwd / "dump.json").write_text(json.dumps(dump(s3), sort_keys=True))
        server.module = "tests.system.released.held_copies"
        server.restart()
        copying.attach("files", copy="all").wait_for(lambda status: status["uncopied"] == len(FILES) - 2)
        assert {each.bucket: _state(each.status()) for each in buckets} == STATES
        server.kill9()
        return pack(NAME, server.cwd)


@pytest.mark.full
def test_the_origins_of_a_released_store_are_served_copied_and_detached(tmp_path: Path) -> None:
    """It fails if a copy is deleted from the archive, or if a file of the origin gets another time."""
    with resumed(NAME, tmp_path, with_origins(files=ORIGIN)) as server:
        s3, before = server.client(), recorded(tmp_path)
        following, taken_over, _, copying = buckets = [Attached(server, name) for name in STATES]
        copying.wait_for(lambda status: status["uncopied"] == 0)  # without a new request
        assert {each.bucket: _state(each.status()) for each in buckets} == STATES | {"copying": ("following", 0)}
        assert differences(before, dump(s3)) == []
        assert "errors 0" in command(server, "fsck", "--config", "bleepstore.yaml")[0]
        assert "read-only" in following.error("put_object", Key="new", Body=b"new")
        scan = following.run("scan", scan="full")
        assert (scan["added"], scan["changed"], scan["removed"], scan["uncopied"]) == (0, 0, 0, 5)

        for each in (following, copying):
            each.run("take-over")
        for each in (following, taken_over, copying):
            each.run("detach")
        shutil.rmtree(tmp_path / ORIGIN.name)
        server.restart()
        assert differences(before, dump(s3)) == []
        s3.put_object(Bucket="following", Key="new", Body=b"new")
        following.assert_serves(FILES | {"new": b"new"})
        assert "errors 0" in command(server, "fsck", "--config", "bleepstore.yaml")[0]


def _state(status: dict[str, object]) -> tuple[object, object]:
    return status["state"], status["uncopied"]


if __name__ == "__main__":
    print(make())
