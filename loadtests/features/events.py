"""Measure what a webhook costs a PUT of 1 KiB, and how soon events arrive, beside MinIO in one run.

    MINIO_BIN=… python -m loadtests.features.events [--rounds 3] [--duration 3] [-- SERVER FLAG…]

loadtests/support/delivery.py describes the measurements. The servers take turns, and each figure is the median of the rounds.
The exit code is 1 if BleepStore lost an event, and 2 if the benchmark could not run.
"""

from __future__ import annotations

import argparse
import json
import statistics
import sys
import tempfile
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager
from functools import partial
from pathlib import Path

from loadtests.compare import RESULTS
from loadtests.support import conditions, interrupts, peers, sink
from loadtests.support.checks import StageFailed
from loadtests.support.delivery import BUCKET, Feature, Round, Setup, create_bucket, measure_round
from loadtests.support.peers import OURS, PeerFailed, Server
from tests.support.servers import ServerDied, boto_client

MINIO = "minio"
MINIO_QUEUED = "minio-queue"  # MinIO with a queue on disk, without which a restart loses its waiting events
WEBHOOK_ARN = "arn:minio:sqs::bench:webhook"
WARM_UP_S = 0.3

_ROWS = (
    ("PUT/s without the feature", "plain_per_s"),
    ("  CPU µs per PUT", "plain_cpu_us"),
    ("PUT/s while the receiver hangs", "held_per_s"),
    ("  CPU µs per PUT", "held_cpu_us"),
    ("Deliveries/s from a backlog", "catch_up_per_s"),
    ("  CPU µs per delivery", "catch_up_cpu_us"),
    ("PUT/s while the receiver runs", "live_per_s"),
    ("  counted until the last arrival", "live_delivered_per_s"),
    ("PUT/s at half of that load", "paced_per_s"),
    ("  ms from response to arrival, p50", "paced_p50_ms"),
    ("  ms from response to arrival, p99", "paced_p99_ms"),
)


def start(
    name: str, directory: Path, flags: Sequence[str], environ: Mapping[str, str]
) -> AbstractContextManager[Server]:
    """Start BleepStore or MinIO in a new directory. Only BleepStore takes the `flags`."""
    directory.mkdir(parents=True)
    if name == OURS:
        return peers.bleepstore(directory, flags, environ=environ)
    return peers.minio(directory, peers.find(MINIO) or MINIO, environ=environ)


@contextmanager
def webhook(name: str, directory: Path, flags: Sequence[str], batch_max: int = 1) -> Iterator[Setup]:
    """Start a server that announces each new object to a webhook. Only BleepStore takes `batch_max`."""
    with sink.running() as receiver:
        environ = minio_webhook(receiver.url)
        if name == OURS:
            target = {"name": "bench", "type": "webhook", "url": receiver.url, "batch_max": batch_max}
            environ = {"BLEEPSTORE_NOTIFICATIONS_TARGETS": json.dumps([target])}
        elif name == MINIO_QUEUED:
            environ["MINIO_NOTIFY_WEBHOOK_QUEUE_DIR_bench"] = f"{directory.resolve()}-events"
        with start(name, directory, flags, environ) as server:
            create_bucket(server)
            announce(server, "s3:ObjectCreated:*")
            yield Setup(server, receiver.arrivals, receiver.pid)


def minio_webhook(url: str) -> dict[str, str]:
    return {"MINIO_NOTIFY_WEBHOOK_ENABLE_bench": "on", "MINIO_NOTIFY_WEBHOOK_ENDPOINT_bench": url}


def announce(server: Server, event: str) -> None:
    """Have the bucket send events of this name to the webhook."""
    signer, rule = server.signer, {"QueueArn": WEBHOOK_ARN, "Events": [event]}
    boto_client(signer.endpoint, signer.access_key, signer.secret_key).put_bucket_notification_configuration(
        Bucket=BUCKET, NotificationConfiguration={"QueueConfigurations": [rule]}
    )


def main(
    arguments: Sequence[str] | None = None,
    feature: Feature | None = None,
    prepare: Callable[[Server], None] = create_bucket,
) -> int:
    """Run the benchmark. `prepare` creates the bucket of the server that does not use the feature."""
    options = _parse(arguments)
    names = [OURS]
    if peers.find(MINIO) and not options.alone:
        names += [MINIO] if feature else [MINIO, MINIO_QUEUED]
    interrupts.end_in_order()
    try:
        rounds = _measure(names, feature or partial(webhook, batch_max=options.batch_max), prepare, options)
    except (PeerFailed, ServerDied, StageFailed, OSError) as error:
        print(error, file=sys.stderr)
        return 2
    print(_table(rounds))
    return 1 if any(each.lost for each in rounds[OURS]) else 0


def _measure(
    names: Sequence[str], feature: Feature, prepare: Callable[[Server], None], options: argparse.Namespace
) -> dict[str, list[Round]]:
    options.data_dir.mkdir(parents=True, exist_ok=True)
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="events-", dir=options.data_dir)))
        for name, value in conditions.conditions(directory, None).items():
            print(f"{name}: {value}")
        pairs: dict[str, tuple[Server, Setup]] = {}
        for name in names:
            plain = stack.enter_context(start(name, directory / f"{name}-plain", options.server_flags, {}))
            prepare(plain)
            pairs[name] = plain, stack.enter_context(feature(name, directory / name, options.server_flags))
            print(f"{name}: {plain.description}")
            measure_round(*pairs[name], options.clients, WARM_UP_S)
        rounds: dict[str, list[Round]] = {name: [] for name in names}
        for _ in range(options.rounds):
            for name, (plain, setup) in pairs.items():
                rounds[name].append(measure_round(plain, setup, options.clients, options.duration))
                print(f"{name}: {rounds[name][-1]}", file=sys.stderr, flush=True)
        return rounds


def _table(rounds: Mapping[str, Sequence[Round]]) -> str:
    def median(name: str, field: str) -> float:
        return float(statistics.median(getattr(each, field) for each in rounds[name]))

    def row(label: str, cells: Sequence[str]) -> str:
        return f"{label:36}" + "".join(f"{cell:>12}" for cell in cells)

    lines = ["", row("", list(rounds))]
    lines += [row(label, [f"{median(name, field):,.1f}" for name in rounds]) for label, field in _ROWS]
    lines.append(row("Lost", [str(sum(each.lost for each in taken)) for taken in rounds.values()]))
    extra = median(OURS, "held_cpu_us") / median(OURS, "plain_cpu_us") - 1
    lines += ["", f"The request itself takes {extra:+.0%} CPU time."]
    for peer in (name for name in rounds if name != OURS):
        live, delivered = (median(OURS, each) / median(peer, each) for each in ("live_per_s", "live_delivered_per_s"))
        lines.append(f"The PUT rate is {live:.1f} times {peer}'s, and {delivered:.1f} times until the last arrival.")
    return "\n".join(lines)


def _parse(arguments: Sequence[str] | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(description="Measure the cost and the delay of delivery, beside MinIO.")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--duration", type=float, default=3.0, metavar="SECONDS", help="duration of one measurement")
    parser.add_argument("--clients", type=int, default=16)
    parser.add_argument("--batch-max", type=int, default=1, metavar="N", help="events in each of our webhook requests")
    parser.add_argument("--alone", action="store_true", help="do not measure MinIO")
    parser.add_argument("--data-dir", type=Path, default=RESULTS, metavar="DIR", help="where the servers store data")
    parser.add_argument("server_flags", nargs="*", metavar="-- SERVER FLAG", help="passed to BleepStore")
    options = parser.parse_args(arguments)
    if min(options.rounds, options.duration, options.clients) <= 0:
        parser.error("--rounds, --duration and --clients must be greater than 0")
    return options


if __name__ == "__main__":
    sys.exit(main())
