"""`cluster.auto_join`: a new, empty node asks a member to add it, as `bleepstore cluster join` would.

    node.add   {address}  -> {problem}: why the last attempt to add that node has failed, or ""

Only a node whose id the cluster does not know asks. An empty node with a member's id may merely lack its volume, and a
node that has left must stay out. The member runs the join in a process of its own (join_child.py), because a supervisor
loads no metadata engine.
"""

from __future__ import annotations

import os
import pickle
import threading
import time
from logging import getLogger
from subprocess import PIPE
from typing import Any, Final

from bleepstore.cluster.greetings import admission, hello
from bleepstore.cluster.greetings.hello import Hello
from bleepstore.cluster.greetings.neighbours import Answers
from bleepstore.config import Config
from bleepstore.storage.erasure.layout import Layout
from bleepstore.storage.peers.errors import PeerUnavailable, RemoteError, UnknownRoute
from bleepstore.util.child_python import start_module

ROUTE: Final = "node.add"
CHILD: Final = "bleepstore.cluster.membership.join_child"
ASK_EVERY_S: Final = 1.0
RETRY_AFTER_S: Final = 10.0

_log = getLogger("bleepstore.cluster")


def obstacle(own: Hello, layout: Layout, answers: Answers) -> str:
    """Return why a new node must not ask to join yet, or "".

    All peers must run, so that a cluster of one does not stay at two nodes, either of which could stop it. All members
    must serve, so that the nodes join one at a time, and never enlarge the majority of a degraded cluster.
    """
    if not all(isinstance(each, Hello) for each in answers.values()):
        return f"waiting for all nodes in cluster.peers, to join the cluster. {admission.silences(answers)}".strip()
    members = {each.node: each for each in admission.members(own, layout, answers)}
    for node in layout.nodes:
        if node.id not in members or members[node.id].status != hello.SERVING:
            return f"waiting for the member {node.id} to serve, to join the cluster"
        if members[node.id].record_format > own.record_format:
            return f"the member {node.id} runs the newer release {members[node.id].release}. Upgrade this node"
    return ""


class Applicant:
    """The new node's side."""

    def __init__(self, config: Config) -> None:
        self._config = config
        self._due_s = 0.0
        self._reason = ""

    def ask(self, own: Hello, layout: Layout, answers: Answers) -> str:
        """Ask the first member to add this node, unless it is too early. Return what the node is waiting for."""
        if reason := obstacle(own, layout, answers):
            return reason
        if time.monotonic() >= self._due_s:
            member = layout.nodes[0]
            try:
                found = hello.call(self._config, member.address, ROUTE, {"address": own.address}, hello.HELLO_MAX_S)
                self._reason = f"waiting for node {member.id} to add this node. {found['problem']}".strip()
            except UnknownRoute:  # the member runs an older release
                self._reason = admission.outsider_advice(own, layout, answers)
            except (PeerUnavailable, RemoteError) as error:
                self._reason = f"cannot ask node {member.id} to add this node: {error}"
            self._due_s = time.monotonic() + ASK_EVERY_S
        return self._reason


class Sponsor:
    """A member's side, which serves ROUTE. It adds one node at a time, and the others ask again."""

    def __init__(self, config: Config) -> None:
        self._config = config
        self._busy = threading.Lock()
        self._failed = ("", "")  # the address and the problem of the last attempt

    def __call__(self, fields: dict[str, Any]) -> dict[str, Any]:
        address = str(fields["address"])
        if self._busy.acquire(blocking=False):
            try:
                threading.Thread(target=self._add, args=(address,), name="auto-join", daemon=True).start()
            except RuntimeError:
                self._busy.release()
                raise
        failed_address, problem = self._failed
        return {"problem": f"The last attempt has failed: {problem}" if problem and failed_address == address else ""}

    def _add(self, address: str) -> None:
        try:
            problem = self._run_child(address)
            self._failed = (address, problem)
            if problem:
                _log.warning("cluster.node_not_added", extra={"address": address, "reason": problem})
                time.sleep(RETRY_AFTER_S)
            else:
                _log.info("cluster.node_added", extra={"address": address})
        finally:
            self._busy.release()

    def _run_child(self, address: str) -> str:
        """Return why the join has failed, or ""."""
        try:
            with start_module(CHILD, address, environ=os.environ, stdin=PIPE, stdout=PIPE) as child:
                assert child.stdin is not None
                assert child.stdout is not None
                child.stdin.write(pickle.dumps(self._config))
                child.stdin.flush()
                output = child.stdout.read().decode(errors="replace")
                status = child.wait()  # before its standard input closes, which would end it
        except OSError as error:
            return f"cannot start a process: {error}"
        return (output or f"its process ended with the status {status}") if status else ""
