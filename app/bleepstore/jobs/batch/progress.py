"""The checkpoints of the jobs that have started, in one system property: {JOB ID: Progress}.

Checkpoints are not in the job records, because each change to a record wakes every worker's runner.
"""

from __future__ import annotations

import json
from collections.abc import Collection
from dataclasses import dataclass
from typing import Final, NamedTuple

from bleepstore.domain.batch import Counts, Task
from bleepstore.domain.errors import OperationAborted
from bleepstore.domain.serialize import from_plain, to_plain
from bleepstore.metadata import properties
from bleepstore.metadata.base import MetadataStore
from bleepstore.metadata.system_property import compact_json

_STORED: Final = properties.JOB_PROGRESS.as_json()


class Cursor(NamedTuple):
    """A position in a job's tasks: after a line of a manifest's file, or after a version in a listing.

    Nodes of earlier releases reject unknown fields, so two fields have a second use:

    * In a listing, `line` counts the objects that have been left out.
    * In an inventory, `version_id` counts the versions of the next key that have been taken.
    """

    file: int = 0
    line: int = 0
    key: str = ""
    version_id: str | None = None


class ResultFile(NamedTuple):
    key: str
    text: str


@dataclass(frozen=True, slots=True)
class Progress:
    """A job's checkpoint.

    * `counts`: the results so far. `failed` includes the objects that were left out, because nodes of earlier releases
      expect that. Use `task_counts` for anything that a client or an operator sees.
    * `claimed`: the tasks before `cursor` that have no result yet, as `pack` encodes them. They are stored because a
      listing might no longer select an object whose task ran just before a crash.
    * `unwritten`: the report files for the latest results. They are stored before they are written, so that a repeated
      write has the same key and content, and no task is reported twice.
    * `files`: the number of report files, including the unwritten ones.
    """

    counts: Counts = Counts()
    cursor: Cursor = Cursor()
    claimed: str = ""
    unwritten: tuple[ResultFile, ...] = ()
    files: int = 0

    @property
    def left_out(self) -> int:
        """The number of listed objects that were newer than the job. Only a listing's cursor has a key."""
        return self.cursor.line if self.cursor.key else 0

    @property
    def task_counts(self) -> Counts:
        """The counts without the objects that were left out."""
        return self.counts._replace(failed=self.counts.failed - self.left_out)


def read_all(metadata: MetadataStore) -> dict[str, Progress]:
    return {job_id: from_plain(Progress, each) for job_id, each in _STORED.read(metadata).items()}


def save(metadata: MetadataStore, job_id: str, old: Progress, new: Progress) -> Progress:
    """Replace a job's checkpoint, and return the new one.

    Raises: OperationAborted if the checkpoint is no longer `old`, because another worker has taken over.
    """
    known = _STORED.load(text := _STORED.text(metadata))
    is_current = from_plain(Progress, known.get(job_id, {})) == old
    if not (is_current and _STORED.swap(metadata, known | {job_id: to_plain(new)}, text)):
        raise OperationAborted("Another worker has advanced the job.")
    return new


def forget(metadata: MetadataStore, job_ids: Collection[str]) -> None:
    _STORED.update(metadata, lambda known: {job_id: each for job_id, each in known.items() if job_id not in job_ids})


def pack(tasks: Collection[Task]) -> str:
    """Encode tasks as one string, which is much faster to store and compare than a thousand records."""
    return compact_json(list(tasks)) if tasks else ""


def unpack(claimed: str) -> list[Task]:
    return [Task(*each) for each in json.loads(claimed or "[]")]
