"""s5cmd: synchronise a folder in both directions, move it on the server, stream, query and remove."""

from __future__ import annotations

import os

import requests

from tests.clients.applications.workspace import READ_AND_WRITE, Application, Workspace, random_bytes
from tests.support.components import WITH_CONDA, require

SMALL_FILES = 1_200  # more than one page of a listing
PARTS_OF_5_MIB = ("--part-size", "5")


def run(work: Workspace, *arguments: str, stdin: bytes = b"") -> bytes:
    program = require("s5cmd", how=WITH_CONDA)
    return work.run(program, "--endpoint-url", work.endpoint, "--numworkers", "16", *arguments, stdin=stdin)


def prepare(work: Workspace) -> None:
    files = {f"small/{number}": b"file %d" % number for number in range(SMALL_FILES)}
    for name, content in (files | {"empty": b"", "large": random_bytes(12_000_001)}).items():
        # sync uploads a file again unless its object is newer, and an object's time is rounded.
        os.utime(work.write(f"source/{name}", content), (0, 0))


def life_cycle(work: Workspace) -> None:
    bucket = f"s3://{work.bucket}"
    _synchronise(work, bucket)
    _stream(work, f"{bucket}/piped")
    _select(work, f"{bucket}/table")
    run(work, "rm", f"{bucket}/*")
    assert not work.keys()


def _synchronise(work: Workspace, bucket: str) -> None:
    run(work, "sync", *PARTS_OF_5_MIB, "source/", f"{bucket}/a/")
    assert not run(work, "sync", "source/", f"{bucket}/a/")
    (work.folder / "source/small/1").unlink()
    run(work, "sync", "--delete", "source/", f"{bucket}/a/")
    run(work, "mv", f"{bucket}/a/*", f"{bucket}/b/")
    run(work, "sync", f"{bucket}/b/*", "copy/")
    assert work.files("copy") == work.files("source")


def _stream(work: Workspace, url: str) -> None:
    content = (work.folder / "source/large").read_bytes()
    run(work, "pipe", *PARTS_OF_5_MIB, url, stdin=content)
    assert run(work, "cat", url) == content
    presigned = run(work, "presign", url).decode().strip()
    assert requests.get(presigned, verify=str(work.certificate)).content == content


def _select(work: Workspace, url: str) -> None:
    run(work, "pipe", url, stdin=b'{"a":1}\n{"a":2}\n')
    query = "select s.a from s3object s where s.a > 1"
    assert run(work, "select", "json", "--query", query, url).strip() == b'{"a":2}'
    run(work, "pipe", url, stdin=b"a,b\n1,x\n2,y\n")
    query = "select s.b from s3object s where s.a = '2'"
    assert run(work, "select", "csv", "--use-header", "USE", "--query", query, url).strip() == b"y"


APPLICATION = Application("s5cmd", READ_AND_WRITE, life_cycle, prepare)
