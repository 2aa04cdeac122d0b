"""Checks a server whose second backend is a service that hangs. tests/limits also times these steps."""

from __future__ import annotations

import contextlib
import os
import signal
import threading
from pathlib import Path
from typing import Any

from tests.api.s3.backends import body
from tests.conftest import StartServer
from tests.support.servers import ACCESS_KEY, SECRET_KEY, RunningServer
from tests.support.waiting import NEVER_S
from tests.system.reliability.commands.moving import BUCKET, GRACE_S, Case
from tests.system.reliability.counting import wait_for_requests_in_flight

UPSTREAM = "upstream-bytes"
HANGING = 50  # more requests than the disk pools of both workers have threads


class ServiceCase(Case):
    """A `Case` whose backend "cold" is another BleepStore server."""

    def __init__(self, start_server: StartServer, root: Path, grace_s: int = GRACE_S) -> None:
        self.upstream: RunningServer = start_server("--storage.inline_max_bytes", "0", data_dir=root / "upstream")
        self.upstream.client().create_bucket(Bucket=UPSTREAM)
        entry: dict[str, Any] = {
            "backend": "aws",
            "aws": {
                "bucket": UPSTREAM, "prefix": "here/", "region": "us-east-1", "endpoint_url": self.upstream.endpoint,
                "use_path_style": True, "access_key_id": ACCESS_KEY, "secret_access_key": SECRET_KEY,
            },
        }  # fmt: skip
        super().__init__(start_server, root, grace_s, **entry)

    def there(self) -> int:
        """Return the number of blobs in the upstream service."""
        pages = self.upstream.client().get_paginator("list_objects_v2").paginate(Bucket=UPSTREAM, Prefix="here/blobs/")
        return sum(page["KeyCount"] for page in pages)


def let_the_service_hang(case: ServiceCase) -> None:
    """Stop the upstream service, and return once HANGING requests wait for it. They wait until the server is killed."""
    assert case.run("move-bucket", BUCKET, "cold")[0] == 0
    case.s3.create_bucket(Bucket="plain")
    case.s3.put_object(Bucket="plain", Key="k", Body=body(1))
    for pid in (case.upstream.pid, *case.upstream.worker_pids()):
        os.kill(pid, signal.SIGSTOP)
    patient = case.server.client(max_pool_connections=HANGING, read_timeout=NEVER_S)
    for number in range(HANGING):
        options = {"Bucket": BUCKET, "Key": f"k{number:03}"}
        threading.Thread(target=_try, args=(patient, options), daemon=True).start()
    wait_for_requests_in_flight(case.server, HANGING)


def use_the_main_back_end(case: ServiceCase) -> None:
    case.s3.put_object(Bucket="plain", Key="k", Body=body(2))
    assert case.s3.get_object(Bucket="plain", Key="k")["Body"].read() == body(2)
    case.s3.list_objects_v2(Bucket="plain")


def _try(s3: Any, options: dict[str, str]) -> None:
    with contextlib.suppress(Exception):
        s3.get_object(**options)
