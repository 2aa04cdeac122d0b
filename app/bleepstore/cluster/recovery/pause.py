"""Keeps a cluster's nodes from serving S3 requests while a command replaces the metadata."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import partial
from typing import Final

from bleepstore import managed_rqlite
from bleepstore.cluster.greetings import hello
from bleepstore.cluster.node.state import Refusal
from bleepstore.cluster.status.report import nodes_of
from bleepstore.config import Config
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.runtime.may_hang import in_parallel

LEASE_S: Final = 60.0  # the nodes resume by themselves this long after the command was killed
RENEW_EVERY_S: Final = 5.0


@contextmanager
def paused(config: Config) -> Iterator[None]:
    """Stop every node's S3 server for the duration of the block. The disks and rqlite stay available.

    Raises: ServiceUnavailable, also if a node is not running.
    """
    config = config if config.is_cluster else managed_rqlite.of_running_server(config)
    addresses = _addresses(config)

    def pause_quietly(seconds: float, address: str) -> None:
        with suppress(ServiceUnavailable):  # the next renewal tries again, and a pause ends by itself
            hello.pause(config, address, seconds)

    def renew() -> None:
        while not ended.wait(RENEW_EVERY_S):
            in_parallel(partial(pause_quietly, LEASE_S), addresses)

    ended, renewer = threading.Event(), threading.Thread(target=renew, daemon=True)
    renewer.start()
    try:
        in_parallel(lambda address: hello.pause(config, address, LEASE_S), addresses)
        yield
    finally:
        ended.set()
        renewer.join()
        in_parallel(partial(pause_quietly, 0), addresses)


def _addresses(config: Config) -> list[str]:
    if not config.is_cluster:
        if not config.cluster.secret:
            raise ServiceUnavailable("This command needs the metadata on the disks, so the server must be running.")
        return [config.cluster.advertise_addr]
    try:
        reports = nodes_of(config).reports
    except Refusal as refusal:
        raise ServiceUnavailable(f"This command needs a running cluster: {refusal}.") from None
    if absent := [each.node.id for each in reports if not each.has_data]:
        raise ServiceUnavailable(f"This command needs all nodes of the cluster. Start {', '.join(absent)}.")
    return [each.node.address for each in reports]
