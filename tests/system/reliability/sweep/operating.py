"""Writes and reads large objects, and runs commands on a server's data."""

from __future__ import annotations

import subprocess
import sys

from tests import ROOT
from tests.support.servers import RunningServer
from tests.support.waiting import PATIENCE_S

BUCKET = "bucket"
LARGE = b"large" * 40_000  # too large to be stored inline


def put(server: RunningServer, *keys: str) -> None:
    s3 = server.client()
    if BUCKET not in [each["Name"] for each in s3.list_buckets()["Buckets"]]:
        s3.create_bucket(Bucket=BUCKET)
    for key in keys:
        s3.put_object(Bucket=BUCKET, Key=key, Body=LARGE + key.encode())


def read(server: RunningServer, key: str) -> bytes:
    data: bytes = server.client().get_object(Bucket=BUCKET, Key=key)["Body"].read()
    return data


def command(server: RunningServer, *arguments: str) -> tuple[int, str]:
    done = subprocess.run(
        [sys.executable, "-m", "bleepstore", *arguments, "--data-dir", str(server.data_dir), *server.args],
        cwd=ROOT, env=server.environment(), capture_output=True, text=True, timeout=PATIENCE_S,
    )  # fmt: skip
    return done.returncode, done.stdout + done.stderr
