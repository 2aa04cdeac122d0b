"""What an operator does with a cluster: run commands, wait for its health, and check the objects."""

from __future__ import annotations

import json
import random
import re
import signal
from collections.abc import Callable, Iterable
from contextlib import closing
from dataclasses import replace
from http.client import HTTPConnection
from typing import Any

from tests.support.cluster import RunningNode
from tests.support.plain_http import ask
from tests.support.servers import RunningServer
from tests.support.waiting import PATIENCE_S, attempts

Objects = dict[str, bytes]
MAINTENANCE = "/minio/health/cluster?maintenance=true"


def succeeds(node: RunningNode, *arguments: str) -> str:
    done = node.run(*arguments)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def fails(node: RunningNode, *arguments: str, status: int = 1) -> str:
    done = node.run(*arguments)
    assert (done.returncode, "Traceback" in done.stderr) == (status, False), done.stdout + done.stderr
    return done.stdout + done.stderr


def gives_up(node: RunningNode, *arguments: str) -> str:
    """Return the last message of a command that waits in vain, without spending that time."""
    return fails(replace(node, module="tests.system.cluster.impatient"), *arguments).splitlines()[-1]


def kill_at(function: str, node: RunningNode, *arguments: str) -> None:
    """Run a command, and kill it when it calls the function with this qualified name."""
    done = replace(node, module="tests.system.cluster.killed").run(function, *arguments)
    assert done.returncode == -signal.SIGKILL, f"{function} was not called: {done.stdout}{done.stderr}"


def status(node: RunningNode) -> dict[str, Any]:
    done = node.run("cluster", "status", "--json")
    assert done.stdout, done.stderr
    found: dict[str, Any] = json.loads(done.stdout)
    assert done.returncode == (0 if found["can_lose_node"] else 1)
    return found


def wait_for_storage(node: RunningNode, condition: Callable[[dict[str, Any]], object], what: str) -> None:
    """Wait until the status of the storage meets a condition. This polls slowly, because each poll starts a process."""
    polls = attempts(5 * PATIENCE_S, pause_s=3)
    assert any(condition(status(node)["storage"]) for _ in polls), f"gave up waiting for {what}"


def set_zones(nodes: Iterable[RunningNode], zones: Iterable[str]) -> None:
    """Give each node a zone, from its next start."""
    for node, zone in zip(nodes, zones, strict=True):
        node.environ = {**node.environ, "BLEEPSTORE_CLUSTER_ZONE": zone}


def wait_for_spare_zone(node: RunningNode) -> None:
    assert any(status(node)["can_lose_zone"] for _ in attempts(5 * PATIENCE_S, pause_s=3)), status(node)


def healthy(node: RunningNode) -> dict[str, Any]:
    """Wait as the script for a rolling upgrade does, and return the status."""
    found: dict[str, Any] = json.loads(succeeds(node, "cluster", "status", "--json", "--wait", f"{3 * PATIENCE_S:.0f}"))
    assert found["health"] == "healthy"
    return found


def fill(node: RunningServer, bucket: str, count: int = 12) -> Objects:
    """Create a bucket with objects of which every third is inline."""
    s3, chance = node.client(), random.Random(bucket)
    s3.create_bucket(Bucket=bucket)
    objects = {f"{bucket}/{number}": chance.randbytes((100, 9_000, 200_000)[number % 3]) for number in range(count)}
    for name, body in objects.items():
        s3.put_object(Bucket=bucket, Key=name.partition("/")[2], Body=body)
    return objects


def assert_serves(node: RunningServer, objects: Objects) -> None:
    s3 = node.client()
    for name, body in objects.items():
        bucket, _, key = name.partition("/")
        assert s3.get_object(Bucket=bucket, Key=key)["Body"].read() == body, name


def copies_on(node: RunningNode) -> set[str]:
    """Return the references of the blobs of which the node's disk has a copy with checksums."""
    return {path.name for path in (node.disk / "fragments/copies").glob("*/*/*")}


def samples(node: RunningNode, path: str = "/metrics") -> dict[str, float]:
    """Return a page of metrics, by name and labels, without the label `server`."""
    text = ask(node.port, path)[2].decode().replace(f'{{server="127.0.0.1:{node.port}"}}', "")
    return {line.rpartition(" ")[0]: float(line.rpartition(" ")[2]) for line in text.splitlines() if line[0] != "#"}


def verdicts(node: RunningNode) -> set[int | None]:
    """Return the numbers of disks that can be lost according to the commands and the metrics."""
    commands = [("disk", "status"), ("scrub",), *([("cluster", "status")] if node.peers else [])]
    found = [re.search(r"(\d+) more disks? can be lost", node.run(*each).stdout) for each in commands]
    found.append(re.search(r'"spare_disks": (\d+)', node.run("disk", "status", "--json").stdout))
    with closing(HTTPConnection(node.host, node.port, timeout=PATIENCE_S)) as client:
        client.request("GET", "/metrics")
        found.append(re.search(r"\nbleepstore_tolerated_failures (\d+)", client.getresponse().read().decode()))
    return {each and int(each[1]) for each in found}
