"""Measure the take-over of MinIO's volume: its time beside the live `bleepstore migrate`, and its memory.

    python -m loadtests.features.take_over [speed] [keys] [part] [--objects 100000] [--keys 1000000]

`speed` has objects of 4 KiB and eight of 64 MiB. `keys` has them all in one folder, and `part` has one part of 5 GiB.
Time runs from the start until the server is ready. Memory is the peak of the sum over all processes (PSS).
"""

from __future__ import annotations

import argparse
import os
import tempfile
import time
from contextlib import suppress
from pathlib import Path

import requests

from loadtests.features.migration import destination, fill, measured, migrate
from loadtests.support import peers
from loadtests.support.prepare import Signer
from tests.support.launchers import InImage
from tests.support.ports import free_port
from tests.support.servers import boto_client

SAMPLE_EVERY_S = 0.2
LINKS_MAX = 50_000  # to one file; ext4 allows 65,000
PART_BYTES = 5 << 30


def memory_bytes(pid: int) -> int:
    with suppress(OSError, IndexError):  # it has just ended
        own = int(Path(f"/proc/{pid}/smaps_rollup").read_text().split("Pss:")[1].split()[0]) << 10
        children = Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
        return own + sum(memory_bytes(int(each)) for each in children)
    return 0


def size_bytes(folder: Path) -> int:
    paths = (Path(parent, each) for parent, _, names in os.walk(folder) for each in names)
    return sum(each.lstat().st_blocks * 512 for each in paths)


def is_ready(endpoint: str) -> bool:
    with suppress(requests.ConnectionError):
        return requests.get(f"{endpoint}/readyz", timeout=60).ok
    return False


def take_over(title: str, volume: Path, source: Signer) -> float:
    """Start twice, and print both times. Return the first."""
    port, peak_bytes, times_s = free_port(), 0, list[float]()
    arguments = ["server", str(volume), "--address", f"127.0.0.1:{port}"]
    server = InImage(volume, arguments, port=port, access_key=source.access_key, secret_key=source.secret_key)
    for _ in range(2):
        began_s = time.monotonic()
        try:
            process = server.start(wait=False).process
            while not is_ready(server.endpoint):
                assert process is not None
                assert process.poll() is None, server.log()
                peak_bytes = max(peak_bytes, memory_bytes(server.pid))
                time.sleep(SAMPLE_EVERY_S / (10 if times_s else 1))
            times_s.append(time.monotonic() - began_s)
            server.terminate()
        finally:
            server.kill9()
    stored = size_bytes(volume / ".bleepstore") / 1e6
    print(
        f"{title:<24}{times_s[0]:8.1f} s {peak_bytes / 1e6:6.0f} MB; next start {times_s[1]:.1f} s; store {stored:.0f} MB",
        flush=True,
    )
    return times_s[0]


def speed(folder: Path, program: str, options: argparse.Namespace) -> None:
    with peers.minio(folder, program) as minio:
        fill(minio.signer, options.objects, 8)
        with destination(folder) as here:
            live_s = measured("live migrate", migrate(minio.signer, here))
    print(f"MinIO's files take {size_bytes(folder / 'data') / 1e6:.0f} MB.")
    ratio = live_s / take_over("take-over", folder / "data", minio.signer)
    print(f"The take-over is {ratio:.2f} times as fast as the live migrate.", flush=True)


def keys(folder: Path, program: str, options: argparse.Namespace) -> None:
    """An xl.meta does not name its key, so links to one that MinIO has written make further objects."""
    with peers.minio(folder, program) as minio:
        fill(minio.signer, 1, 0)
    bucket = folder / "data/data"
    content = (bucket / "0000/0/xl.meta").read_bytes()
    for number in range(options.keys):
        (bucket / str(number)).mkdir()
        if number % LINKS_MAX:
            (bucket / f"{number}/xl.meta").hardlink_to(bucket / f"{number - number % LINKS_MAX}/xl.meta")
        else:
            (bucket / f"{number}/xl.meta").write_bytes(content)
    take_over(f"{options.keys} keys", folder / "data", minio.signer)


def part(folder: Path, program: str, _: argparse.Namespace) -> None:
    with peers.minio(folder, program) as minio, tempfile.TemporaryFile(dir=folder) as zeros:
        source = minio.signer
        s3 = boto_client(source.endpoint, source.access_key, source.secret_key, read_timeout=600)
        s3.create_bucket(Bucket="data")
        zeros.truncate(PART_BYTES)
        upload = {"Bucket": "data", "Key": "large"}
        upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
        etag = s3.upload_part(**upload, PartNumber=1, Body=zeros)["ETag"]
        s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": etag}]})
    take_over("a part of 5 GiB", folder / "data", source)


def main() -> None:
    cases = {"speed": speed, "keys": keys, "part": part}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("cases", nargs="*", default=list(cases), metavar="CASE")
    parser.add_argument("--objects", type=int, default=100_000)
    parser.add_argument("--keys", type=int, default=1_000_000)
    options = parser.parse_args()
    for case in [cases[name] for name in options.cases]:
        with tempfile.TemporaryDirectory() as name:
            case(Path(name), peers.find("minio") or "minio", options)


if __name__ == "__main__":
    main()
