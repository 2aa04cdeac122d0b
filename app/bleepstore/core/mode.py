"""The store's mode: the states that restrict it, and the one gate that admits work (docs/operate/modes.md).

Every route, task and command declares its `Effect`. Each `State` refuses some effects. Whoever knows about a state gives
the `Mode` a test for it, so a state that a store cannot be in costs nothing.
"""

from __future__ import annotations

import enum
from collections.abc import Callable
from typing import Final, NamedTuple

from bleepstore.domain.errors import InvalidRequest, S3Error, ServiceUnavailable
from bleepstore.domain.principals import Principal
from bleepstore.metadata.base import MetadataUnavailable


class Effect(enum.IntFlag):
    NONE = 0  # reports only on the server itself
    READ = 1  # tells a caller what the store contains, or that something does not exist
    CHANGE = 2  # changes anything, here or elsewhere (I13)
    SEND = 4  # sends a replica, an event or a scheduled backup (I13)
    PURGE = 8  # deletes by a rule what nobody has named: garbage, expired versions, old backups (I17)
    TASK = 16  # is background work
    WRITE = READ | CHANGE  # a caller's change


class Restricted(ServiceUnavailable):
    """A state of the store refuses the work. Unlike an outage, it does not end by itself within seconds."""


class Retired(Exception):
    """Interrupts a long batch of a background task."""


class State(NamedTuple):
    """A restriction of the store. A refused caller gets `error`, with the reason and the remedy as its message."""

    name: str
    refuses: Effect
    reason: str
    remedy: str = ""
    error: type[S3Error] = Restricted

    @property
    def message(self) -> str:
        return f"{self.reason} {self.remedy}".rstrip()


UNREAD: Final = State(
    "unread",
    Effect.READ,
    "This store is new, and has not yet read its cold tier, which may hold an earlier store.",
    "It serves nothing until the service answers. See `bleepstore tier status`.",
)
AWAITS_REBUILD: Final = State(
    "awaiting a rebuild",
    Effect.READ,
    "This store is empty and read-only, because its cold tier holds another store.",
    "It waits for `bleepstore tier rebuild`. See `bleepstore tier status`.",
)
READ_ONLY: Final = State("read-only", Effect.CHANGE, "This server is read-only, because server.read_only is set.")
SALVAGED: Final = State(
    "salvaged",
    Effect.CHANGE,
    "This store's metadata was salvaged.",
    "It is read-only and serves only root until the operator has stopped the server and run `bleepstore salvage "
    "--accept`.",
)
FENCED: Final = State(
    "fenced",
    Effect.CHANGE,
    "This server is read-only, because it does not own its cold tier.",
    "See `bleepstore tier status`.",
)
RESTORED: Final = State(
    "restored",
    Effect.SEND,
    "This store was restored or imported, and sends nothing until `bleepstore confirm-restore` has been run.",
    error=InvalidRequest,  # which clients do not retry
)
DELETES_SUSPENDED: Final = State(
    "deletes suspended",
    Effect.PURGE,
    "Deletes are suspended, because the metadata may have lost commits.",
    "Run `bleepstore fsck --adopt`, which turns the blobs that it does not know into objects.",
)
RETIRED: Final = State("retired", Effect.TASK, "A reload has replaced this worker.")

# If several states refuse an effect, the caller learns of the first.
STATES: Final = (UNREAD, AWAITS_REBUILD, READ_ONLY, SALVAGED, FENCED, RESTORED, DELETES_SUSPENDED, RETIRED)

# Returns whether the store is in a state. A text replaces the state's message. It may raise S3Error.
Test = Callable[[], bool | str]


class Mode:
    """The states of one store in this process. `root_key` is the access key that a salvaged store still serves."""

    def __init__(self, root_key: str = "") -> None:
        self.is_retired = False
        self.on_retire: list[Callable[[], object]] = []  # they release the leases of tasks that are asleep
        self._root_key = root_key
        self._tests: dict[State, Test] = {RETIRED: lambda: self.is_retired}
        self._refusing: dict[Effect, list[tuple[State, Test]]] = {}  # remembered, because every request asks
        self._is_salvaged: Test = bool

    def watch(self, state: State, test: Test) -> None:
        self._tests[state] = test
        self._refusing.clear()
        self._is_salvaged = self._tests.get(SALVAGED, bool)

    def retire(self) -> None:
        """End this worker's background work, while its last requests go on.

        Every `Background` task returns, and no `HeartbeatLease` is held. Any other loop must check `is_retired` itself.
        """
        self.is_retired = True
        while self.on_retire:
            self.on_retire.pop(0)()

    def admit(self, effect: Effect, *, tolerates_outage: bool = False) -> None:
        """Raise the error of the first state that refuses `effect`. Raises: any S3Error.

        With `tolerates_outage`, a state that cannot be read from the metadata refuses nothing. The caller must then
        need the metadata itself, or be allowed to serve stale data.
        """
        tests = self._refusing.get(effect)
        for state, test in self._tests_for(effect) if tests is None else tests:
            try:
                found = test()
            except MetadataUnavailable:
                if not tolerates_outage:
                    raise
                continue
            if found:
                raise state.error(_message(state, found))

    def admit_caller(self, principal: Principal) -> None:
        """Reject every caller but root's configured key while a salvage is not accepted. Raises: ServiceUnavailable.

        The rows that restricted a caller may be lost. That includes the revocation of root's own sessions.
        """
        if self._is_salvaged() and principal.access_key != self._root_key:
            raise SALVAGED.error(SALVAGED.message)

    def refusal(self, effect: Effect) -> str:
        """Return the message with which `admit` would refuse `effect`, or "". Raises: S3Error."""
        tests = self._refusing.get(effect)
        for state, test in self._tests_for(effect) if tests is None else tests:
            if found := test():
                return _message(state, found)
        return ""

    def why(self, *states: State) -> str:
        """Return the message of the first of these states that the store is in, or "". Raises: S3Error."""
        for state in states:
            if (test := self._tests.get(state)) and (found := test()):
                return _message(state, found)
        return ""

    def _tests_for(self, effect: Effect) -> list[tuple[State, Test]]:
        tests = [(each, self._tests[each]) for each in STATES if each in self._tests and each.refuses & effect]
        self._refusing[effect] = tests
        return tests


def _message(state: State, found: bool | str) -> str:
    return found if isinstance(found, str) else state.message
