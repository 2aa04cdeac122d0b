"""Tests that the current server continues the gateway of a released version.

`python -m tests.system.released.test_gateway` writes the last archive with the code of this checkout. Its `origin/` is the root.
"""

from __future__ import annotations

import json
import os
from pathlib import Path

import pytest

from tests.support.commands import command
from tests.support.guard.long_timeouts import real_timeouts
from tests.support.origins import Attached, files_in, with_origins, write_files
from tests.system.released.dump import differences, dump
from tests.system.released.make import local_server, pack
from tests.system.released.stores import recorded, restored

NAMES = ("gateway-v0.38/schema8-local", "gateway-v0.40/schema8-local")
# Buckets store the absolute path of their origin. This one stays the same wherever the archive is unpacked.
ROOT = {"backend": "directory", "path": "/proc/self/cwd/origin", "writable": True, "gateway": True}
LARGE = b"large" * 20_000
FILES = {"found/theirs": b"theirs", "found/ours": b"ours", "made/a/ü.txt": LARGE, "made/empty": b""}


def make() -> Path:
    """Kill a gateway that has a found and a created bucket, metadata that only rows hold, and an open upload."""
    with local_server(with_origins(root=ROOT)) as server:
        write_files(server.cwd / "origin", {"found/theirs": b"theirs"})
        s3, found, made = server.start().client(), Attached(server, "found"), Attached(server, "made")
        found.wait_for(lambda status: status["state"] == "following" and not status["write_error"])
        found.put("ours", b"ours")
        s3.create_bucket(Bucket="made")
        described = {"ContentType": "text/odd", "Metadata": {"a": "b"}, "Tagging": "c=d", "ACL": "public-read"}
        for key, body in (("a/ü.txt", LARGE), ("empty", b""), ("folder/", b"")):
            made.put(key, body, **described, ChecksumAlgorithm="SHA256")
        upload_id = s3.create_multipart_upload(Bucket="made", Key="open")["UploadId"]
        s3.upload_part(Bucket="made", Key="open", UploadId=upload_id, PartNumber=1, Body=LARGE)
        # A file is recognised by its time in nanoseconds, which the archive rounds.
        times_ns = {name: (server.cwd / "origin" / name).stat().st_mtime_ns for name in FILES}
        (server.cwd / "dump.json").write_text(json.dumps({"store": dump(s3), "times_ns": times_ns}, sort_keys=True))
        server.kill9()
        return pack(NAMES[-1], server.cwd)


@pytest.mark.full
@pytest.mark.parametrize("name", NAMES)
def test_a_released_gateway_recognises_its_marks_and_files_and_accepts_writes(name: str, tmp_path: Path) -> None:
    with restored(name, tmp_path) as server:
        before = recorded(tmp_path)
        for file, time_ns in before["times_ns"].items():
            os.utime(tmp_path / "origin" / file, ns=(time_ns, time_ns))
        # The leases were held on another machine, so they have to expire.
        server.environ = {**server.environ, **with_origins(root=ROOT), **real_timeouts("core.leases")}
        s3, found, made = server.start().client(), Attached(server, "found"), Attached(server, "made")
        for each in (found, made):
            scan = each.run("scan", scan="full")
            assert (scan["added"], scan["changed"], scan["removed"], scan["write_error"]) == (0, 0, 0, None)
        assert differences(before["store"], dump(s3)) == []
        assert files_in(tmp_path / "origin") == FILES

        (upload,) = s3.list_multipart_uploads(Bucket="made")["Uploads"]
        named = {"Bucket": "made", "Key": "open", "UploadId": upload["UploadId"]}
        parts = [{"PartNumber": 1, "ETag": s3.list_parts(**named)["Parts"][0]["ETag"]}]
        s3.complete_multipart_upload(**named, MultipartUpload={"Parts": parts})
        found.put("ours", b"new", IfMatch=found.head("ours")["ETag"])
        s3.create_bucket(Bucket="new")
        assert files_in(tmp_path / "origin") == FILES | {"made/open": LARGE, "found/ours": b"new"}
        assert "errors 0" in command(server, "fsck", "--config", "bleepstore.yaml")[0]


if __name__ == "__main__":
    print(make())
