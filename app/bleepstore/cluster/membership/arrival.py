"""Waits for nodes that an operator has just started: first until they answer, and then until they serve."""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable
from typing import Final

from bleepstore.cluster.greetings import hello
from bleepstore.cluster.node.state import Refusal, Waiting
from bleepstore.config import Config
from bleepstore.runtime.back_off import every, retry
from bleepstore.storage.erasure.layout import Node
from bleepstore.storage.peers.errors import PeerUnavailable

POLL_S: Final = 0.5
ANSWER_WAIT_S: Final = 90.0  # Kubernetes caches an answer from DNS for 30 seconds, and may do so twice
START_WAIT_S: Final = 600.0  # counted from the last time that the node reported a new status or reason
REASONS_MAX: Final = 1_000


def patiently[T](attempt: Callable[[], T], report: Callable[[str], object]) -> T:
    """Repeat `attempt` while it raises Waiting or PeerUnavailable. Raises: Refusal after ANSWER_WAIT_S."""
    errors, pauses_s = (Waiting, PeerUnavailable), every(POLL_S, for_s=ANSWER_WAIT_S)
    try:
        return retry(attempt, errors, pauses_s, only_if=lambda error: report(f"waiting: {error}") or True)
    except errors as error:
        raise Refusal(str(error)) from None


def wait_until_serving(config: Config, node: Node, report: Callable[[str], object]) -> None:
    """Wait until a member is serving. Raises: Refusal if it reports no progress for START_WAIT_S."""
    heard: deque[str] = deque(maxlen=REASONS_MAX)  # a node that fails again and again repeats its reasons
    until_s = 0.0
    while (condition := _condition(config, node)) != hello.SERVING:
        if condition not in heard:
            heard.append(condition)
            until_s = time.monotonic() + START_WAIT_S
        elif time.monotonic() > until_s:
            raise Refusal(f"{node.id} is a member, but is still {condition}")
        report(f"{node.id} is {condition}")
        time.sleep(POLL_S)


def _condition(config: Config, node: Node) -> str:
    try:
        greeting = hello.greet(config, node.address)
    except PeerUnavailable as error:
        return f"down: {error.message}"
    if greeting.node != node.id:
        return f"down: node {greeting.node} answers at {node.address}"
    return f"{greeting.status}: {greeting.reason}" if greeting.reason else greeting.status
