"""Brings an rqlited into Raft without a vote, and makes it a voter once it has caught up.

A voter that lacks the database enlarges the majority, but confirms no commit. If the majority needs it, every request
waits for the transfer.

rqlite ignores a member's request to join, so a promotion removes the member and adds it again, while its rqlited keeps
running. If the promotion is interrupted in between, the file `promoting` in the member's directory allows it to join
again. Members that a restore has removed (loading.py) may also join again. No other removed member may: after `cluster
recover`, its log may contradict the leader's. A voter gives up its vote in the same way.
"""

from __future__ import annotations

import os
import shutil
import time
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from typing import Final

from bleepstore.cluster.node import state
from bleepstore.cluster.node.state import Waiting
from bleepstore.cluster.voters import join_request, rqlite_files, rqlited, voter_space
from bleepstore.cluster.voters.rqlite_api import Position, RqliteApi
from bleepstore.config import Config
from bleepstore.managed_rqlite import raft_address, with_port_offset
from bleepstore.metadata import properties
from bleepstore.storage.local import files

COPIES: Final = 2  # rqlited keeps a snapshot beside its database
CATCH_UP_MAX_S: Final = 0.5  # a member has caught up if it reaches the leader's last commit within this time
POLL_S: Final = 0.1
PENDING_MAX: Final = 4  # a member that has caught up may still have this many batches queued for SQLite
WHOLE_LOG_MAX_ENTRIES: Final = 20_000  # beyond this index, rqlite has already truncated its log
PROMOTING: Final = "promoting"

# The files to which rqlited writes a snapshot that it receives, and its copy of that snapshot.
_TRANSFERS: Final = {"receiving": f"{rqlite_files.SNAPSHOTS}/*.tmp/*", "opening": rqlite_files.RESTORING}
_DATABASES: Final = (rqlite_files.DATABASE, rqlite_files.SNAPSHOT, *rqlite_files.SCRATCH)
# The values of `properties.LOADING`.
ALONE: Final = "alone"  # the leader gets the database, and no node may join it
JOINING: Final = "joining"  # the leader has the database, and the other nodes join again
_NOTE: Final = "SELECT body FROM notes WHERE name = ?"


class Joiner:
    """The steps by which one rqlited becomes a member. `guide` is the address of a node that knows the leader."""

    def __init__(self, config: Config, process: rqlited.Process) -> None:
        self._config = config
        self._api_at = process.api_at
        self._directory = process.directory
        self._address = process.address
        self._marker = os.path.join(process.directory, PROMOTING)
        self._is_finished = False

    def may_have_vote(self) -> bool:
        """Return whether a promotion has begun. The next election may then need this member."""
        return os.path.exists(self._marker) and rqlited.has_log(self._directory)

    def check_start(self, guide: str) -> None:
        """Raise Waiting unless the leader accepts new members, and this disk has enough free space for the database.

        Also make the leader truncate its log if it may still have all of it. It would otherwise send that log instead
        of a snapshot, and a member applies a log hardly faster than a busy leader writes it.
        """
        with self._leader(guide) as leader:
            _restore_step(leader)
            position = leader.position()
            needed_bytes = COPIES * position.database_bytes + voter_space.WORK_MIN_BYTES
            if room_bytes(self._directory) < needed_bytes:
                raise Waiting(
                    f"the metadata needs {needed_bytes >> 20} MiB in {self._directory}. Free some space on that disk"
                )
            if rqlited.SOURCE_LOG_ENTRIES < position.commit_index < WHOLE_LOG_MAX_ENTRIES:
                with suppress(OSError):
                    leader.snapshot(rqlited.SOURCE_LOG_ENTRIES)

    def advance(self, raft_id: str, guide: str, *, may_vote: bool) -> str:
        """Take the next step to make a running rqlited a member or a voter. Return its progress. Raises: Waiting."""
        with self._leader(guide) as leader:
            restore_step = _restore_step(leader)
            identity = raft_id, raft_address(self._address)
            own = next((each for each in leader.members() if (each.id, each.address) == identity), None)
            if own is None:
                if restore_step == JOINING or self.may_have_vote():
                    join_request.add_member(self._config, leader.address, raft_id, self._address, is_voter=False)
                return "waiting for rqlite's leader to list this node as a member"
            if progress := self._progress(leader.position()):
                return progress
            if not self._lists_itself(raft_id, is_voter=own.is_voter):
                # Raft can install a snapshot twice, and then forgets the changes of members that followed it.
                leader.resend_members()
                return "updating rqlite's outdated list of members"
            if own.is_voter or not may_vote:
                return "waiting for rqlite to reach its leader"
            self._rejoin(leader, raft_id, is_voter=True)
            return "becoming a voter"

    def give_up_vote(self, raft_id: str, successors: Sequence[str], working: set[str]) -> None:
        """Take the next step to stop voting, if all `successors` vote and all other voters work. Raises: Waiting."""
        with self._leader(self._address) as leader:
            voters = {each.id for each in leader.members() if each.is_voter}
            if _restore_step(leader) or not {raft_id, *successors} <= voters <= {raft_id, *working}:
                return
            if leader.address == self._address:
                leader.hand_over(successors[0])
            else:
                self._rejoin(leader, raft_id, is_voter=False)

    def finish(self) -> None:
        """Remove the file `promoting`, once the member has the role that it should have. Raises: OSError."""
        if not self._is_finished:
            files.unlink(self._marker)
            self._is_finished = True

    def _rejoin(self, leader: RqliteApi, raft_id: str, *, is_voter: bool) -> None:
        self._is_finished = False
        state.write(self._marker, b"")
        leader.remove(raft_id)
        join_request.add_member(self._config, leader.address, raft_id, self._address, is_voter=is_voter)

    def _lists_itself(self, raft_id: str, *, is_voter: bool) -> bool:
        with closing(self._api_at(self._address)) as api:
            return any((each.id, each.is_voter) == (raft_id, is_voter) for each in api.members())

    def _progress(self, target: Position) -> str:
        """Return how far the member is from `target`, or "" if it has caught up."""
        for activity, pattern in _TRANSFERS.items():
            if done_bytes := rqlite_files.size_bytes(self._directory, pattern):
                return f"{activity} the metadata: {done_bytes >> 20} of {target.database_bytes >> 20} MiB"
        until_s = time.monotonic() + CATCH_UP_MAX_S
        with suppress(OSError), closing(self._api_at(self._address)) as api:
            # A single entry can load a whole database, so the member must have applied every entry.
            while (own := api.position()).applied_index < target.commit_index or own.pending > PENDING_MAX:
                if time.monotonic() > until_s:
                    # The message omits the target, so that it changes only when this member advances.
                    return f"catching up with rqlite's leader: at entry {own.database_index} of the Raft log"
                time.sleep(POLL_S)
            return ""
        return "waiting for rqlite to open its database"

    @contextmanager
    def _leader(self, guide: str) -> Iterator[RqliteApi]:
        try:
            with closing(self._api_at(guide)) as api:
                address = next((each.address for each in api.members() if each.is_leader), "")
            if not address:
                raise Waiting("waiting for rqlite to elect a leader")
            with closing(self._api_at(with_port_offset(address, -2))) as leader:
                yield leader
        except OSError as error:
            raise Waiting(f"waiting to join Raft through {guide}: {error}") from error


def room_bytes(directory: str) -> int:
    """Return the disk's free space plus the size of the databases in `directory`, if it exists. Raises: OSError."""
    existing = directory if os.path.isdir(directory) else os.path.dirname(directory)
    return shutil.disk_usage(existing).free + rqlite_files.size_bytes(directory, *_DATABASES)


def _restore_step(leader: RqliteApi) -> str:
    """Return the step of an unfinished restore, or "". Raises: Waiting if no node may join."""
    (rows,) = leader.query([[_NOTE, properties.LOADING.name]])
    if rows == [[ALONE]]:
        raise Waiting("a restore is loading the metadata. If it was interrupted, run `bleepstore restore PLACE` again")
    return rows[0][0] if rows else ""
