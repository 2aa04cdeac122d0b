"""Compares the server's CPU time for downloads of a multipart object and of the same bytes in one blob.

    python -m loadtests.features.parts [--rounds 9] [--tls] [-- SERVER FLAG ...]

The objects have 256 MiB and are in the page cache. The parts have 8 MiB, as those of the AWS CLI do. Each round reads
both objects, and the table shows the medians. `-- --storage.verify_reads always` includes the cost of verifying.
"""

from __future__ import annotations

import argparse
import io
import os
import ssl
import statistics
import sys
import tempfile
import urllib.request
from collections.abc import Sequence
from pathlib import Path

from loadtests.support.interrupts import end_in_order
from loadtests.support.sequential import MIB
from loadtests.support.setups import Setup, bleepstore_environ, certificate
from tests.support.process_tree import running_s
from tests.support.servers import RunningServer

SIZE_BYTES = 256 * MIB
RANGES = {"whole object": {}, "range": {"Range": f"bytes=1000-{SIZE_BYTES - 1000}"}}
BUCKET = "parts"


def cost_ms(server: RunningServer, request: urllib.request.Request, tls: ssl.SSLContext | None) -> float:
    """Return the CPU time of one download."""
    (worker,) = server.worker_pids()
    began_s, room = running_s(worker), bytearray(MIB)
    with urllib.request.urlopen(request, context=tls) as response:
        while response.readinto(room):
            pass
    return (running_s(worker) - began_s) * 1_000


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser("python -m loadtests.features.parts", description=__doc__)
    parser.add_argument("--rounds", type=int, default=9)
    parser.add_argument("--tls", action="store_true")
    parser.add_argument("flags", nargs="*", metavar="SERVER FLAG")
    options = parser.parse_args(arguments)
    end_in_order()
    with tempfile.TemporaryDirectory() as folder:
        directory, setup = Path(folder), Setup(tls=options.tls)
        environ, trusted = bleepstore_environ(setup, directory), str(certificate(directory)[0])
        server = RunningServer(directory / "data", options.flags, environ, scheme=setup.scheme).start()
        try:
            s3, content = server.client(verify=trusted, signature_version="s3v4"), os.urandom(SIZE_BYTES)
            s3.create_bucket(Bucket=BUCKET)
            s3.put_object(Bucket=BUCKET, Key="one", Body=content)
            s3.upload_fileobj(io.BytesIO(content), BUCKET, "parts")
            urls = [s3.generate_presigned_url("get_object", {"Bucket": BUCKET, "Key": key}) for key in ("one", "parts")]
            tls = ssl.create_default_context(cafile=trusted)
            print("| | One blob, ms | Parts, ms | Ratio |\n|---|---:|---:|---:|")
            for name, headers in RANGES.items():
                requests = [urllib.request.Request(url, headers=headers) for url in urls]
                rounds = [[cost_ms(server, each, tls) for each in requests] for _ in range(options.rounds)]
                one, parts = map(statistics.median, zip(*rounds, strict=True))
                print(f"| {name} | {one:.1f} | {parts:.1f} | {parts / one:.2f} |", flush=True)
        finally:
            server.kill9()
    return 0


if __name__ == "__main__":
    sys.exit(main())
