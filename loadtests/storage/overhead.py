"""Measure the overhead of a gateway: compare PUT and GET through it with the same requests to its storage service.

    python -m loadtests.storage.overhead                           starts two BleepStore servers on this machine
    python -m loadtests.storage.overhead --gateway http://127.0.0.1:9000 --service http://127.0.0.1:4566 …   uses these

Sends one request at a time and alternates between the servers, so that other programs on the machine affect both alike.
Prints medians.
"""

from __future__ import annotations

import argparse
import os
import statistics
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from loadtests.support.gateway import PIECE_BYTES, Client, client_of, servers

MIB = 1 << 20


def main(arguments: Sequence[str] | None = None) -> int:
    options = _parse(arguments)
    with _clients(options) as clients:
        print(f"{'':14}{'service':>12}{'gateway':>12}{'ratio':>8}   medians of {options.rounds}, one at a time")
        for size_mib in options.mib:
            times = _measure(clients, size_mib, options.rounds)
            for operation in ("PUT", "GET"):
                service_s, gateway_s = (statistics.median(times[name, operation]) for name in clients)
                print(
                    f"{operation} {size_mib:4} MiB  {service_s * 1e3:9.1f} ms{gateway_s * 1e3:9.1f} ms"
                    f"{gateway_s / service_s:8.2f}",
                    flush=True,
                )
    return 0


def _measure(clients: dict[str, Client], size_mib: int, rounds: int) -> dict[tuple[str, str], list[float]]:
    """Return the duration of each request in seconds, by server and operation. An extra first round warms up."""
    piece = memoryview(os.urandom(PIECE_BYTES))
    times: dict[tuple[str, str], list[float]] = {(name, word): [] for name in clients for word in ("PUT", "GET")}
    for number in range(-1, rounds):
        for name, client in clients.items():
            put_s = client.put(f"{size_mib}", piece, size_mib * MIB // PIECE_BYTES)
            get_s = client.get(f"{size_mib}", size_mib * MIB)
            if number >= 0:
                times[name, "PUT"].append(put_s)
                times[name, "GET"].append(get_s)
    return times


@contextmanager
def _clients(options: argparse.Namespace) -> Iterator[dict[str, Client]]:
    """Yield a client for the service and one for the gateway, in this order."""
    if options.gateway:
        made = {
            name: Client(url, options.access_key, options.secret_key, options.bucket)
            for name, url in (("service", options.service), ("gateway", options.gateway))
        }
        yield made
        return
    with (
        tempfile.TemporaryDirectory(dir=options.directory) as directory,
        servers(Path(directory)) as (service, gateway),
    ):
        yield {"service": client_of(service), "gateway": client_of(gateway)}


def _parse(arguments: Sequence[str] | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m loadtests.storage.overhead", description=__doc__)
    parser.add_argument("--rounds", type=int, default=15)
    parser.add_argument("--mib", type=int, nargs="+", default=[1, 64])
    parser.add_argument("--directory", help="directory for the data of the servers that are started")
    parser.add_argument("--gateway", help="URL of a gateway that is already running")
    parser.add_argument("--service", help="URL of that gateway's storage service")
    parser.add_argument("--access-key", default="bleepstore", help="access key for both servers")
    parser.add_argument("--secret-key", default="bleepstore-secret")
    parser.add_argument("--bucket", default="measured", help="a bucket that exists on both servers")
    options = parser.parse_args(arguments)
    if bool(options.gateway) != bool(options.service):
        parser.error("--gateway and --service go together")
    return options


if __name__ == "__main__":
    raise SystemExit(main())
