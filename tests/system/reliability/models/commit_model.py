"""A model of the commit protocol (invariants I1 to I4 in app/DESIGN.md), small enough to visit all of its states.

Clients put and delete one key, each through its own server. Every step of a server or of the sweep is atomic, and the
steps interleave in every order. Any process may crash between two steps. A commit that has been sent may arrive never,
once or many times, also after its sender has crashed. There is no clock, so the model relies on no grace period.

The model checks the design. The tests in tests/system/cluster check that the code follows it.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass
from typing import NamedTuple

REQUESTS = ("blob a", "blob b", "blob c", None)  # what each client puts; None deletes the key
STORE, SEND, ANSWER = "store the blob", "send the commit", "answer the client"


@dataclass(frozen=True)
class Protocol:
    """The safeguards. The defaults are those of the product."""

    stores_before_commit: bool = True
    answers_after_commit: bool = True
    has_operation_ids: bool = True
    condemns_before_deleting: bool = True
    commit_rejects_condemned: bool = True


class State(NamedTuple):
    steps: tuple[int, ...] = (0,) * len(REQUESTS)  # how far each server has got
    sent: frozenset[int] = frozenset()
    applied: tuple[int, ...] = ()  # in the order of the commits
    acknowledged: frozenset[int] = frozenset()
    row: str | None = None  # the blob that the key refers to
    condemned: frozenset[str] = frozenset()
    disk: frozenset[str] = frozenset()
    deleting: frozenset[str] = frozenset()  # blobs that a sweeper has decided to delete


class Verdict(NamedTuple):
    states: int
    violation: str = ""
    trace: tuple[str, ...] = ()  # a shortest way to the violation


def explore(protocol: Protocol) -> Verdict:
    """Visit every reachable state. A crash needs no step of its own, because no process has to take its next step."""
    traces: dict[State, tuple[str, ...]] = {State(): ()}
    waiting = deque(traces)
    while waiting:
        state = waiting.popleft()
        if violation := _violation(state):
            return Verdict(len(traces), violation, traces[state])
        for name, after in (*_servers(protocol, state), *_commits(protocol, state), *_sweep(protocol, state)):
            if after not in traces:
                traces[after] = (*traces[state], name)
                waiting.append(after)
    return Verdict(len(traces))


def _violation(state: State) -> str:
    if state.row is not None and state.row not in state.disk:
        return "the key refers to a missing blob"
    if len(set(state.applied)) < len(state.applied):
        return "a request was applied twice"
    if not state.acknowledged.issubset(state.applied):
        return "an acknowledged request was not applied"
    return ""


def _servers(protocol: Protocol, state: State) -> Iterator[tuple[str, State]]:
    order = (STORE, SEND, ANSWER) if protocol.stores_before_commit else (SEND, STORE, ANSWER)
    for client, done in enumerate(state.steps):
        after = state._replace(steps=(*state.steps[:client], done + 1, *state.steps[client + 1 :]))
        step, blob = order[done] if done < len(order) else None, REQUESTS[client]
        if step == STORE:
            yield f"{client}: {step}", after._replace(disk=state.disk | ({blob} if blob else set()))
        elif step == SEND:
            yield f"{client}: {step}", after._replace(sent=state.sent | {client})
        elif step == ANSWER and (client in state.applied or not protocol.answers_after_commit):
            yield f"{client}: {step}", after._replace(acknowledged=state.acknowledged | {client})


def _commits(protocol: Protocol, state: State) -> Iterator[tuple[str, State]]:
    for client in state.sent:
        blob = REQUESTS[client]
        is_repeat = protocol.has_operation_ids and client in state.applied
        if not is_repeat and not (protocol.commit_rejects_condemned and blob in state.condemned):
            yield f"{client}: commit", state._replace(applied=(*state.applied, client), row=blob)


def _sweep(protocol: Protocol, state: State) -> Iterator[tuple[str, State]]:
    for blob in state.disk - state.deleting - {state.row}:  # garbage or orphans; one commit checks and condemns
        condemned = state.condemned | ({blob} if protocol.condemns_before_deleting else set())
        yield f"sweep: choose {blob}", state._replace(condemned=condemned, deleting=state.deleting | {blob})
    for blob in state.deleting:
        yield f"sweep: delete {blob}", state._replace(disk=state.disk - {blob}, deleting=state.deleting - {blob})
