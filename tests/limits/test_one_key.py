"""R-21: measures the throughput of a key that many clients write and read concurrently."""

from __future__ import annotations

import time
from typing import Any

from tests.limits.conftest import Figure
from tests.support.servers import RunningServer
from tests.system.reliability.concurrency.races import check_one_key


def test_throughput_of_one_key_with_sixteen_writers_and_sixteen_readers(
    server: RunningServer, s3: Any, figure: Figure
) -> None:
    began_s = time.monotonic()
    operations = check_one_key(server, s3, 400)
    figure("requests of 32 clients for one key", operations / (time.monotonic() - began_s), "1/s", at_least=100)
