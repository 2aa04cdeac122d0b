"""Finds and carries out the tasks that make a bucket's versions agree with the source."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping
from functools import partial
from hashlib import md5
from pathlib import Path
from typing import Final, NamedTuple

from bleepstore import runtime
from bleepstore.auth.canonical import encode_path
from bleepstore.domain.dates import parse_date
from bleepstore.domain.names import SEED_MD5_HEADER, is_seed_id
from bleepstore.domain.types import NULL_VERSION
from bleepstore.migration import update
from bleepstore.migration.comparison import Action, Losses, Task, is_copy, own_write, side_by_side, tasks_for
from bleepstore.migration.inventory import Inventory
from bleepstore.migration.journal import SOURCE, Copied, Journal
from bleepstore.migration.listing import histories, history
from bleepstore.migration.minio.volume.client import VolumeClient
from bleepstore.migration.minio.volume.obstacles import DAMAGED, Obstacle
from bleepstore.migration.report import ONLY_HERE, UNVERIFIED, Report
from bleepstore.migration.service import Service, patiently
from bleepstore.migration.transfer import KMS_KEY, MIGRATED, Transfer, abort_interrupted
from bleepstore.migration.versions import (
    CUSTOMER_KEY,
    Listed,
    Properties,
    differing_metadata,
    read_properties,
    read_stored,
    require_readable,
)
from bleepstore.replication.headers import ENCRYPTION
from bleepstore.replication.remote import REPLICA, send_marker
from bleepstore.s3_client.errors import Rejected, Unavailable

RELISTS_MAX: Final = 5  # of a key that changes while it is copied

_STILL_HERE: Final = "Deleted at the source, but still here; --delete removes it"
_MISMATCH: Final = "its bytes do not match its ETag or checksum; --skip etags copies it anyway"


class Options(NamedTuple):
    deletes: bool
    rechecks: bool
    keeps_encryption: bool
    accepts_etags: bool
    can_encrypt: bool
    retaining: Collection[str]  # the buckets that have a default retention here
    seeds: Mapping[str, Mapping[str, Path]]  # of `server.state_file`, by bucket and key
    trusts_journal: bool  # for the tags and locks that the source does not list
    further_keys: Mapping[str, Collection[str]]  # by bucket
    directory: str | None  # for temporary files


class Mirror:
    """One bucket at the source and here. What cannot be copied is reported, and only an outage raises Unavailable."""

    def __init__(self, source: Service, here: Service, journal: Journal, report: Report, options: Options) -> None:
        self._source, self._here, self._journal, self._report, self._options = source, here, journal, report, options
        self.name, self._counts, self._inventory = source.name, report.buckets[source.name], Inventory(source, report)
        self.has_own_writes = self.is_emptied = False
        self._losses = Losses()
        self._postponed: set[Action] = set()
        self._may_remove = False

    def plan(self) -> Iterator[list[Task]]:
        """Compare the listings, and yield the tasks of each key that needs requests."""
        try:
            if not self._report.is_dry:
                abort_interrupted(self._here, self._journal)
            at_source = self._inventory.histories(
                self._options.further_keys.get(self.name, ()), self._options.directory
            )
            for source, here in runtime.paced(side_by_side(at_source, self._histories_here())):
                tasks = self._tasks(source, here)
                if here:
                    self._losses.count(source, tasks)
                if tasks := [each for each in tasks if self._needs_requests(each)]:
                    self._note_returning(tasks)
                    yield tasks
            self._judge_losses()
        except Rejected as error:
            self._counts.missing += 1
            self._report.fail(f"bucket {self._source.name}", f"cannot be listed: {error}")

    def run(self, tasks: list[Task], relists_left: int = RELISTS_MAX) -> list[Task]:
        """Carry out the tasks of one key, and return those that must wait for `confirm_removals`."""
        postponed = []
        for task in tasks:
            if task.removes and not self._may_remove and (self._options.deletes or task.action is Action.COPY):
                self._postponed.add(task.action)
                postponed.append(task)
                continue
            try:
                if (again := self._attempt(task, may_relist=relists_left > 0)) is not None:
                    return self.run(again, relists_left - 1)
            except Rejected as error:
                self._fail(task.version, error.advice if isinstance(error, Obstacle) else error.message)
            except Unavailable as error:
                self._fail(task.version, error.message)
                self._require_both_sides()
        return postponed

    def confirm_removals(self) -> None:
        """Decide whether the deletions at the source are followed. All other tasks must have run."""
        confirms = partial(self._report.confirms, f"bucket {self.name}", step="follow the source's deletions")
        if self._postponed and self.is_emptied:
            lost = self._losses.gone + self._losses.hidden
            self._may_remove = confirms(
                f"the source looks emptied, as it lacks {lost} of {lost + self._losses.kept} keys"
            )
        elif self._postponed - {Action.COPY} and self._counts.missing:
            self._may_remove = confirms("some versions were not copied, and may be the successors of deleted ones")
        else:
            self._may_remove = True
        if self._may_remove and self._postponed and self._options.deletes:
            self._journal.forget(SOURCE, "emptied", self.name)

    def _note_returning(self, tasks: list[Task]) -> None:
        """Report the versions that are copied again, because clients may have deleted them here on purpose."""
        copies = {} if self._journal.is_new else self._journal.copies(self.name, tasks[0].version.key)
        for task in tasks:
            if task.action is Action.COPY and task.here is None and task.version.id in copies:
                self._note("Copied again, because it was deleted here or its first copy was cut off", task.version)

    def _judge_losses(self) -> None:
        """Decide whether the source was emptied, and journal it: after this run, the loss would look smaller."""
        losses, was_emptied = self._losses, self.name in self._journal.parts(SOURCE, "emptied")
        self.is_emptied = losses.is_emptied or (was_emptied and losses.gone + losses.hidden > 0)
        if self.is_emptied:
            self._journal.put(SOURCE, "emptied", self.name, True)
        else:
            self._journal.forget(SOURCE, "emptied", self.name)

    def _attempt(self, task: Task, *, may_relist: bool) -> list[Task] | None:
        """Carry out a task. If the key has changed since it was listed, return its new tasks instead."""
        try:
            patiently(partial(self._perform, task))
        except Rejected as error:
            if error.answer not in (404, 405, 412) or not may_relist:
                raise
            source = self._inventory.history(task.version.key)
            if not source and not task.removes:
                self._note("Listed by the source, but gone when it was read", task.version)
            again = self._tasks(source, history(self._here, task.version.key))
            return [each for each in again if each.action is not Action.NONE and self._needs_requests(each)]
        return None

    def _require_both_sides(self) -> None:
        """Raise Unavailable unless both services respond. This distinguishes an outage from one bad object."""
        for each in (self._source, self._here):
            try:
                each.client.request("HEAD")
            except (Rejected, Unavailable) as error:
                raise Unavailable(f"{each.title} at {each.url} is unavailable: {error}") from None

    def _histories_here(self) -> Iterator[list[Listed]]:
        try:
            yield from histories(self._here)
        except Rejected as error:
            if not (self._report.is_dry and error.remote_code == "NoSuchBucket"):
                raise

    def _tasks(self, source: list[Listed], here: list[Listed]) -> list[Task]:
        copies = self._journal.copies(self._here.name, here[0].key) if here else {}
        # The server keeps a marked seed below every copy, so it is no write to protect.
        known = {*copies, *(each.id for each in source)}
        here = [each for each in here if each.id in known or not is_seed_id(each.id)]
        self.has_own_writes |= own_write(source, here, copies) is not None
        return list(tasks_for(source, here, copies, self._rechecks))

    def _rechecks(self, version: Listed) -> bool:
        return self._options.rechecks or (version.properties is None and not self._options.trusts_journal)

    def _needs_requests(self, task: Task) -> bool:
        """Settle a task if the listings suffice for that."""
        action, version, options = task.action, task.version, self._options
        encryption = version.encryption if action in (Action.COPY, Action.REPLACE) else ""
        if action is Action.NONE:
            self._counts.present += 1
        elif action is Action.KEEP:
            if _may_be_seed(task):
                return True
            self._keep(task)
        elif task.hides and not options.deletes:
            self._fail(version, "it would hide what was written or deleted here earlier; --delete puts it on top")
        elif action is Action.FOREIGN:
            self._note(ONLY_HERE, version)
        elif action is Action.MISPLACED:
            self._fail(version, "it is the latest at the source, but not here; delete this version here, and run again")
        elif encryption == CUSTOMER_KEY:
            self._fail(version, "it is encrypted with a client's key (SSE-C), so only that client can copy it")
        elif encryption and options.keeps_encryption and not options.can_encrypt:
            self._fail(version, "it is encrypted; give BleepStore encryption.keys, or use --skip encryption")
        else:
            return True
        return False

    def _keep(self, task: Task) -> None:
        """Report that the destination's newer version stays. If it is only a seed object, report a failure."""
        version, here = task.version, task.here
        assert here is not None
        seed = self._options.seeds.get(self._here.name, {}).get(version.key)
        if seed and md5(seed.read_bytes(), usedforsecurity=False).hexdigest() == here.etag != version.etag.lower():
            self._fail(version, f"the seed {seed} hides it; delete the version {here.id} here, and run again")
        elif _may_be_seed(task) and _is_marked_seed(self._here, here):
            self._fail(version, f"a seed of a state file hides it; delete the version {here.id} here, and run again")
        else:
            self._note("Written or deleted here later than at the source, and left as it is", version)

    def _perform(self, task: Task) -> None:
        if task.action is Action.UPDATE:
            self._update(task)
        elif task.action is Action.DELETE:
            self._delete(task.version)
        elif task.action is Action.KEEP:
            self._keep(task)
        else:
            if task.action is Action.REPLACE and not self._may_replace(task):
                return
            if not self._report.is_dry:
                self._copy(task)
            elif self._here.name in self._options.retaining and not task.version.is_marker:
                _require_retention(task.version.properties or _properties(self._source, task.version))
            if task.hides:
                self._note("Written or deleted here, and now below a newer version of the source", task.version)
            if task.version.source_id not in ("", task.version.id):
                self._note("Has a new version id, because BleepStore does not accept the source's", task.version)
            self._counts.copied += 1
            self._counts.copied_bytes += task.version.size_bytes

    def _may_replace(self, task: Task) -> bool:
        """Without --delete, only a copy from this source is replaced, and only by an object that is not older."""
        version, here, copied, doubt = task.version, task.here, task.copied, ""
        assert here is not None
        is_replica = is_copy(here, copied) if here.is_marker else _is_replica(read_stored(self._here, here).headers)
        if not is_replica:
            if version.second <= here.second or (copied is not None and copied.content == version.content):
                self._keep(task)
                return False
            doubt = "a client has written an older object with this key here"
        elif copied is None:
            doubt = "the object here differs, and the journal does not say that it has come from this source"
        elif version.second < here.second:
            doubt = "the source now has an older object than the one that was copied"
        if doubt and not self._options.deletes:
            raise Rejected(f"{doubt}; --delete replaces it")
        if task.removes and not self._options.deletes:
            self._note(_STILL_HERE, version)
            return False
        if doubt:
            self._note(f"--delete replaces it, although {doubt}", version)
        return True

    def _copy(self, task: Task) -> None:
        """Store a version. If it replaces another, one conditional commit does both (I11)."""
        version, replaced = task.version, task.here if task.action is Action.REPLACE else None
        conditions, properties, etag, announced = replaced.unchanged if replaced else [], Properties(), "", None

        def before_commit(expected: str) -> None:
            nonlocal announced
            if not version.is_marker and transfer.reads_twice:
                self._verify_on_volume(version)
            if task.here is None:
                self._record(version, announced := Copied(version.content, expected, properties))

        if version.is_marker:
            before_commit("")
            send_marker(self._here.client, version.key, version.id, version.modified_ms, [*MIGRATED, *conditions])
        else:
            with self._report.transferring() as advance:
                transfer = Transfer(self._source, self._here, self._journal, version, advance)
                properties = transfer.properties
                if self._here.name in self._options.retaining:
                    _require_retention(properties)
                etag = self._store(transfer, version, partial(transfer.store, before_commit, conditions))
            if replaced is not None and replaced.etag == etag:
                self._require_replaced(version._replace(etag=etag), transfer.headers)
            if etag != version.etag.lower():
                self._note("Has a new ETag, because the source's is not the MD5 of the object", version)
            for text in transfer.differences:
                self._note(text, version)
        if task.here is not None and replaced is None and not version.is_marker:  # the server had these bytes already
            self._update(task._replace(copied=Copied(version.content, etag, Properties())))
        elif (copied := Copied(version.content, etag, properties)) != announced:
            self._record(version, copied)

    def _verify_on_volume(self, version: Listed) -> None:
        """A service checks its own disks, but a damaged file gives the same bytes twice."""
        if isinstance(self._source.client, VolumeClient) and not self._source.client.is_intact(version):
            if not self._options.accepts_etags:
                raise self._mismatch()
            self._note(UNVERIFIED, version)

    def _has_wrong_checksum(self, transfer: Transfer, version: Listed) -> bool:
        """Early releases of MinIO give each file of an archive the checksum of the whole archive."""
        source = self._source.client
        return isinstance(source, VolumeClient) and source.is_intact(version) and transfer.drop_checksum()

    def _mismatch(self) -> Rejected:
        return Obstacle(_MISMATCH, DAMAGED) if isinstance(self._source.client, VolumeClient) else Rejected(_MISMATCH)

    def _require_replaced(self, version: Listed, sent: Mapping[str, str]) -> None:
        """Check that the copy was replaced. If the bytes are the same, the returned ETag does not prove that (I14)."""
        found = read_stored(self._here, version._replace(source_id=version.id)).headers
        if _is_replica(found) and (
            parse_date(found["last-modified"]) != version.second or differing_metadata(sent, found)
        ):
            raise Rejected("it has changed, but this server has confirmed the new copy and kept the old one")

    def _store(self, transfer: Transfer, version: Listed, store: Callable[[], str]) -> str:
        if not self._options.keeps_encryption:
            transfer.headers = {key: text for key, text in transfer.headers.items() if not key.startswith(ENCRYPTION)}
        try:
            return store()
        except Rejected as error:
            if error.remote_code == "InvalidStorageClass" and transfer.headers.pop("x-amz-storage-class", ""):
                self._note("Stored as STANDARD, because BleepStore does not have its storage class", version)
            elif error.remote_code.startswith("KMS") and transfer.headers.pop(KMS_KEY, ""):
                self._note("Encrypted with the default master key, because BleepStore does not have its key", version)
            elif error.remote_code == "BadDigest" and self._has_wrong_checksum(transfer, version):
                self._note("Lacks its checksum, because the bytes match the ETag but not that checksum", version)
            elif error.remote_code != "BadDigest" or transfer.reads_twice:
                raise
            elif self._options.accepts_etags or version.encryption:  # MinIO encrypts the ETags of parts
                transfer.reads_twice = True
            else:
                raise self._mismatch() from None
        return self._store(transfer, version, store)

    def _update(self, task: Task) -> None:
        """Compare the metadata, the tags and the lock of a version that both sides have (I15)."""
        version, twin = task.version, task.here
        assert twin is not None
        theirs, ours = read_stored(self._source, version).headers, read_stored(self._here, twin).headers
        if version.id == NULL_VERSION and not _is_replica(ours):
            self._keep(task)
        elif not (names := differing_metadata(theirs, ours)):
            wanted, old = read_properties(self._source, version, theirs), read_properties(self._here, twin, ours)
            self._merge_properties(task, twin, wanted, old)
        elif version.id == NULL_VERSION:
            self._perform(task._replace(action=Action.REPLACE))
        else:
            raise Rejected(f"its copy differs in {', '.join(names)}; delete this version here, and run again")

    def _merge_properties(self, task: Task, twin: Listed, wanted: Properties, old: Properties) -> None:
        copied = task.copied or Copied(task.version.content, twin.etag, Properties())
        is_rolled_back = update.is_rolled_back(wanted, old, copied)
        if is_rolled_back and not self._options.deletes:
            raise Rejected("its tags or lock here have gone back to earlier values; --delete copies the source's again")
        if is_rolled_back:
            self._note("Its tags or lock had gone back to earlier values here, and are copied again", twin)
        new = update.merged(wanted, old, old if is_rolled_back else copied.properties)
        if old.tags and not new.tags:
            require_readable(self._source, task.version, "tagging")
        if old.is_held and not new.is_held:
            require_readable(self._source, task.version, "legal-hold")
        if new != old and not self._report.is_dry:
            own = f"{self._here.name}/{encode_path(twin.key)}?versionId={twin.id}"
            change = [("x-amz-copy-source", own), ("x-amz-copy-source-if-match", f'"{twin.etag}"')]
            sent = [*REPLICA, *change, ("x-amz-tagging-directive", "REPLACE"), *new.as_headers(was_held=old.is_held)]
            self._here.client.request("PUT", twin.key, twin.query, sent)
            new = _properties(self._here, twin)
        if new.until_s > wanted.until_s:
            self._note("Keeps a longer retention than it has at the source", twin)
        elif (new.mode, new.until_s) != (wanted.mode, wanted.until_s):
            self._note("Keeps another retention than it has at the source", twin)
        if (new.tags, new.is_held) != (wanted.tags, wanted.is_held):
            self._note("Its tags or legal hold differ from the source's, and are left as they are here", twin)
        if (record := update.recorded(copied, wanted, old, new)) != task.copied:
            self._record(task.version, record)
        self._counts.updated += new != old
        self._counts.present += new == old

    def _delete(self, version: Listed) -> None:
        """Ask the source once more, because a listing can miss versions (I16).

        The journal keeps the copy's record, because a restore can bring the copy back.
        """
        if any(each.id == version.id for each in self._inventory.listed_versions(version.key)):
            return
        if self._inventory.still_has(version):
            current = self._inventory.served(version.key)
            known = self._journal.copies(self.name, version.key).get(current.id) if current else None
            if current is not None and (known is None or known.etag != current.etag):
                raise Rejected("the source has a newer object with this key, but does not list it; name it in --keys")
            if current is None and version.is_latest and not version.is_marker:
                raise Rejected("the source has deleted this key, but does not list the marker; delete the key here")
            self._note("The source still has it, but does not list it; --keys follows its changes", version)
        elif not self._options.deletes:
            self._note(_STILL_HERE, version)
        else:
            if not self._report.is_dry:
                conditions = [] if version.is_marker else version.unchanged
                self._here.client.request("DELETE", version.key, version.query, [*REPLICA, *conditions])
            self._counts.deleted += 1

    def _record(self, version: Listed, copied: Copied) -> None:
        self._journal.put(self._here.name, version.key, version.id, copied)

    def _note(self, text: str, version: Listed) -> None:
        self._report.note(text, f"{self._source.name}/{version.key}")

    def _fail(self, version: Listed, reason: str) -> None:
        self._counts.missing += 1
        self._report.fail(f"{self._source.name}/{version.key} (version {version.id})", reason)


def _is_replica(found: Mapping[str, str]) -> bool:
    return found.get("x-amz-replication-status") == "REPLICA"


def _may_be_seed(task: Task) -> bool:
    """Return whether the version that stays here may be a seed that hides other bytes."""
    here = task.here
    return (
        here is not None and here.id == NULL_VERSION and not here.is_marker and here.etag != task.version.etag.lower()
    )


def _is_marked_seed(bucket: Service, version: Listed) -> bool:
    """A client may have changed the bytes and kept the mark. Under SSE-KMS, the ETag cannot show that."""
    try:
        found = read_stored(bucket, version).headers
    except Rejected as error:
        if error.answer != 400:  # SSE-C, which no seed has
            raise
        return False
    is_kms = found.get("x-amz-server-side-encryption", "").startswith("aws:kms")
    return SEED_MD5_HEADER in found and (is_kms or found[SEED_MD5_HEADER] == version.etag)


def _properties(bucket: Service, version: Listed) -> Properties:
    return read_properties(bucket, version, read_stored(bucket, version).headers)


def _require_retention(properties: Properties) -> None:
    if not properties.mode:
        raise Rejected("it has no retention, and would get the bucket's default here; remove that default first")
