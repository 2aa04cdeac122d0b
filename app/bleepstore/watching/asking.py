"""Puts a watcher's question to every worker of every node, and joins the answers.

{workers: [{node, pid, …a worker's answer}], problems: [a sentence for each node or worker that is missing]}
"""

from __future__ import annotations

import socket
from contextlib import closing
from functools import partial
from typing import TYPE_CHECKING, Any, Final, Self

from bleepstore import runtime
from bleepstore.config import Config
from bleepstore.domain.errors import S3Error
from bleepstore.runtime.may_hang import in_parallel
from bleepstore.storage.peers import wire
from bleepstore.storage.peers.errors import RemoteError, UnknownRoute
from bleepstore.watching import sockets
from bleepstore.watching.question import ROUTE, WORKER_MAX_S, Question

if TYPE_CHECKING:
    from bleepstore.core.store import Store

NODE_MAX_S: Final = 2 * WORKER_MAX_S
POLLS_MAX: Final = 4  # at a time in one worker

_SHARED_DATABASE: Final = "Other servers that use the same metadata database, if there are any, are not included."

Answer = dict[str, Any]


class Asker:
    """Asks the whole server or cluster, which needs no quorum. A hung node blocks only this object's threads."""

    def __init__(self, config: Config) -> None:
        self._config = config
        self._threads = runtime.Threads(POLLS_MAX, runtime.QUEUE_WAIT_MAX_S)

    @classmethod
    def from_config(cls, config: Config) -> Self:
        return cls(config)

    def ask(self, store: Store, question: Question) -> Answer:
        """Raises: SlowDown."""
        if self._config.is_cluster:
            return self._threads.offload(_ask_cluster, self._config, question)
        answer = self._threads.offload(ask_workers, socket.gethostname(), question)
        if store.metadata.is_remote and not self._config.manages_rqlite:
            answer["problems"].append(_SHARED_DATABASE)
        return answer


def ask_workers(node: str, question: Question) -> Answer:
    """Ask the workers of this machine's server. This blocks. A supervisor serves ROUTE with it."""
    try:
        pids = sockets.live_workers()
    except OSError as error:
        return _missing(f"The workers of {node} cannot be asked: {error}.")
    answers = in_parallel(partial(_ask_worker, node, question.shared_by(len(pids))), pids)
    joined = _joined(list(answers.values()))
    return joined if joined["workers"] or joined["problems"] else _missing(f"No worker is running on {node}.")


def _ask_cluster(config: Config, question: Question) -> Answer:
    from bleepstore import managed_rqlite
    from bleepstore.cluster.greetings import hello

    own, layout = config.cluster.node_id, managed_rqlite.load_layout(config.cluster.data_dir)
    if layout is None:
        return _joined([ask_workers(own, question), _missing(f"Node {own} has lost its list of the other nodes.")])
    addresses = {each.id: each.address for each in layout.nodes}
    fields = question.shared_by(len(addresses))

    def ask_node(node: str) -> Answer:
        if node == own:
            return ask_workers(own, Question.parse(fields))
        try:
            return hello.call(config, addresses[node], ROUTE, fields, NODE_MAX_S)
        except UnknownRoute:
            return _missing(f"Node {node} runs an older release, which cannot show its requests.")
        except (S3Error, RemoteError) as error:
            return _missing(f"Node {node} does not answer. {error}")

    nodes = sorted({own, *addresses})
    answers = in_parallel(ask_node, nodes, timeout_s=NODE_MAX_S)
    return _joined([answers.get(each) or _missing(f"Node {each} does not answer.") for each in nodes])


def _ask_worker(node: str, fields: dict[str, Any], pid: int) -> Answer:
    try:
        with closing(wire.Wire(socket.socket(socket.AF_UNIX), WORKER_MAX_S)) as messages:
            messages.socket.connect(sockets.path_of(pid))
            messages.send(wire.request_line(ROUTE), fields)
            answer, _ = messages.read_body(messages.read_head())
    except ConnectionRefusedError, FileNotFoundError:  # it has just ended, or is just starting
        return _joined([])
    except OSError:
        return _missing(f"Worker {pid} of {node} does not answer.")
    return {"workers": [{"node": node, "pid": pid, **answer}], "problems": []}


def _missing(problem: str) -> Answer:
    return {"workers": [], "problems": [problem]}


def _joined(answers: list[Answer]) -> Answer:
    return {name: [each for answer in answers for each in answer[name]] for name in ("workers", "problems")}
