"""The files with which the disks of one machine keep track of their three rqlite voters.

DISK/raft/voters.json   the roster: {"format": 1, and the fields of Roster by name}; the highest version applies
DISK/raft/<id>/         the rqlite directory of one voter, on the three disks that have one
DISK/raft/<id>/stamp    a counter that grows with each start; it is written before the roster records it
"""

from __future__ import annotations

import errno
import json
import os
import shutil
from contextlib import suppress
from dataclasses import asdict, dataclass, replace
from typing import Any, Final, Literal

from bleepstore.cluster.node import state
from bleepstore.cluster.node.state import Refusal
from bleepstore.cluster.voters import rqlite_files, rqlited
from bleepstore.runtime.may_hang import Job
from bleepstore.storage.erasure.disks.directory import IDENTITY
from bleepstore.storage.local import files
from bleepstore.util import durable_files, file_modes

FORMAT: Final = 1


@dataclass(frozen=True, slots=True)
class Seat:
    """The roster's entry for one of the three voters. Its index in the roster determines the voter's ports."""

    id: str  # the Raft id, which is never reused
    counter: int = 0  # the lowest value that the voter's stamp may have
    has_joined: bool = False


@dataclass(frozen=True, slots=True)
class Roster:
    """The list of a single machine's three voters. Every disk has a copy, and the highest version applies."""

    pool: str
    version: int
    port: int  # the first of the ports on loopback
    seats: tuple[Seat, ...]
    is_formed: bool = False  # whether three voters have ever been members together

    @property
    def has_one_voter(self) -> bool:
        """Whether `bleepstore cluster recover` has left a single voter, and no other has joined it yet."""
        return self.is_formed and sum(each.has_joined for each in self.seats) == 1

    def changed(self, **changes: Any) -> Roster:
        return replace(self, version=self.version + 1, **changes)

    def with_seat(self, number: int, seat: Seat) -> Roster:
        return self.changed(seats=(*self.seats[:number], seat, *self.seats[number + 1 :]))


class VoterDisk:
    """The directory `raft` of one disk. Only `job` does I/O, in its own thread, so a hung disk blocks no caller.

    The caller sets the `wanted_` attributes, runs the job, and reads the others.
    """

    def __init__(self, path: str) -> None:
        self.directory = os.path.join(path, state.RAFT_DIRECTORY)
        self.job = Job(self._synchronise)
        self.wanted_roster: Roster | None = None  # None: the disk is not a mounted disk of the pool
        self.wanted_stamp: tuple[str, int] | None = None  # creates the voter's directory if the counter is 0
        self.wanted_probe: Literal["", "block", "stamp"] = "stamp"  # the synced write that is due; "" once it is done
        self.roster: Roster | None = None
        self.stamps: dict[str, int] = {}  # by Raft id
        self.logs: set[str] = set()  # the ids of the voters that have a Raft log
        self.refusal: Refusal | None = None

    def holds(self, seat: Seat) -> bool:
        """Return whether the disk has this voter's directory, and the directory has not been rolled back."""
        return self.stamps.get(seat.id, -1) >= seat.counter and (seat.id in self.logs or not seat.has_joined)

    def _synchronise(self) -> None:
        try:
            self._read()
            try:
                self._write()
            except OSError as error:
                if error.errno not in (errno.ENOSPC, errno.EDQUOT):  # a voter on a full disk still holds the metadata
                    raise
        except OSError:
            self.stamps = {}

    def _read(self) -> None:
        self.roster = self._read_roster()
        stamps = {}
        for name in files.names(self.directory):
            if os.path.isdir(path := os.path.join(self.directory, name)):
                stamp = state.read(os.path.join(path, "stamp")) or b""
                is_usable = stamp.isdigit() and not rqlite_files.is_incomplete(path)
                stamps[name] = int(stamp) if is_usable else -1
        self.logs = {name for name in stamps if rqlited.has_log(os.path.join(self.directory, name))}
        self.stamps = stamps

    def _read_roster(self) -> Roster | None:
        path = os.path.join(self.directory, "voters.json")
        try:
            found = json.loads(state.read(path) or b"")
            if found.pop("format") > FORMAT:
                self.refusal = Refusal(f"{path} was written by a newer version of BleepStore: run that version")
                return None
            return Roster(**found | {"seats": tuple(Seat(**each) for each in found["seats"])})
        except ValueError, TypeError, KeyError, AttributeError:
            return None  # the other disks have copies

    def _write(self) -> None:
        roster, stamp = self.wanted_roster, self.wanted_stamp
        if not os.path.isdir(self.directory):
            # The mount point of a disk that has just been unmounted must stay empty.
            if roster is None or not os.path.exists(os.path.join(os.path.dirname(self.directory), IDENTITY)):
                return
            file_modes.make_directory(self.directory)
            durable_files.sync_directory(os.path.dirname(self.directory))
        if roster is not None and roster == self.roster:
            for former in self.stamps.keys() - {each.id for each in roster.seats}:
                with suppress(OSError):
                    os.unlink(os.path.join(self.directory, former, rqlite_files.BALLAST))
        if stamp is not None:
            self._write_stamp(*stamp)
        is_newer = roster is not None and (self.roster is None or self.roster.version <= roster.version)
        if roster is not None and is_newer and roster != self.roster and self.refusal is None:
            content = json.dumps({"format": FORMAT, **asdict(roster)}, indent=1)
            state.write(os.path.join(self.directory, "voters.json"), content.encode())
            self.roster = roster

    def _write_stamp(self, raft_id: str, counter: int) -> None:
        directory = os.path.join(self.directory, raft_id)
        found = self.stamps.get(raft_id, -1)
        if counter == 0 and not os.path.isdir(directory):
            # Delete the directories of unusable voters, except the newest.
            markers = rqlite_files.paths(self.directory, f"*/{rqlite_files.INCOMPLETE}")
            for marker in sorted(markers, key=os.path.getmtime)[:-1]:
                shutil.rmtree(os.path.dirname(marker))
            file_modes.make_directory(directory)
            durable_files.sync_directory(self.directory)
        elif found < max(counter - 1, 0) or (found >= counter and not self.wanted_probe):
            return  # the directory was lost or rolled back, or there is nothing to do
        elif found >= counter and self.wanted_probe == "block":
            rqlite_files.probe(directory)
            self.wanted_probe = ""
            return
        state.write(os.path.join(directory, "stamp"), b"%d" % max(found, counter))
        self.stamps = self.stamps | {raft_id: max(found, counter)}
        self.wanted_probe = ""
