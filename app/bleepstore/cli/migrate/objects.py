"""Finds and carries out the tasks that make a bucket's versions agree with the source."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping
from functools import partial
from hashlib import md5
from pathlib import Path
from typing import Final, NamedTuple

from bleepstore import runtime
from bleepstore.auth.canonical import encode_path
from bleepstore.cli.migrate.comparison import Action, Task, side_by_side, tasks_for
from bleepstore.cli.migrate.journal import Copied, Journal
from bleepstore.cli.migrate.report import ONLY_HERE, Report
from bleepstore.cli.migrate.service import Service, patiently
from bleepstore.cli.migrate.transfer import KMS_KEY, Transfer, abort_interrupted
from bleepstore.cli.migrate.versions import CUSTOMER_KEY, Listed, Properties, histories, history, read_properties
from bleepstore.core.replication.client import Pairs
from bleepstore.core.replication.destination import Rejected, Unavailable
from bleepstore.core.replication.headers import ENCRYPTION
from bleepstore.core.replication.remote import REPLICA, send_marker

RELISTS_MAX: Final = 5  # of a key that changes while it is copied


class Options(NamedTuple):
    deletes: bool
    rechecks: bool
    keeps_encryption: bool
    accepts_etags: bool
    can_encrypt: bool
    retaining: Collection[str]  # the buckets that have a default retention here
    seeds: Mapping[str, Mapping[str, Path]]  # of `server.state_file`, by bucket and key


class Mirror:
    """One bucket at the source and here. What cannot be copied is reported, and only an outage raises Unavailable."""

    def __init__(self, source: Service, here: Service, journal: Journal, report: Report, options: Options) -> None:
        self._source, self._here, self._journal, self._report, self._options = source, here, journal, report, options
        self._counts = report.buckets[source.name]

    def plan(self) -> Iterator[list[Task]]:
        """Compare the listings, and yield the tasks of each key that needs requests."""
        try:
            if not self._report.is_dry:
                abort_interrupted(self._here, self._journal)
            for source, here in runtime.paced(side_by_side(histories(self._source), self._histories_here())):
                if tasks := [each for each in self._tasks(source, here) if self._needs_requests(each)]:
                    yield tasks
        except Rejected as error:
            self._counts.missing += 1
            self._report.fail(f"bucket {self._source.name}", f"cannot be listed: {error}")

    def run(self, tasks: list[Task], relists_left: int = RELISTS_MAX) -> None:
        """Carry out the tasks of one key."""
        for task in tasks:
            key = task.version.key
            try:
                patiently(partial(self._perform, task))
            except Rejected as error:
                if error.answer in (404, 405, 412) and relists_left:  # the key has changed since it was listed
                    again = self._tasks(history(self._source, key), history(self._here, key))
                    remaining = [
                        each for each in again if each.action is not Action.NONE and self._needs_requests(each)
                    ]
                    self.run(remaining, relists_left - 1)
                    return
                self._fail(task.version, error.message)
            except Unavailable as error:
                self._fail(task.version, error.message)
                self._require_both_sides()

    def _require_both_sides(self) -> None:
        """Tell an outage from one unreadable object. Raises: Unavailable."""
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

    def _tasks(self, source: list[Listed], here: list[Listed]) -> Iterator[Task]:
        copies = self._journal.copies(self._here.name, here[0].key) if here else {}
        return tasks_for(source, here, copies, rechecks=self._options.rechecks)

    def _needs_requests(self, task: Task) -> bool:
        """Settle a task if the listings suffice for that."""
        action, version, options = task.action, task.version, self._options
        encryption = version.encryption if action in (Action.COPY, Action.REPLACE) else ""
        if action is Action.NONE:
            self._counts.present += 1
        elif action is Action.KEEP:
            self._keep(task)
        elif action is Action.DELETE and not options.deletes:
            self._note("Deleted at the source, but still here; --delete removes it", version)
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
        """Report a version that is newer here. A seed is so only because the server has started later."""
        _, version, here, _ = task
        assert here is not None
        seed = self._options.seeds.get(self._here.name, {}).get(version.key)
        if seed and md5(seed.read_bytes(), usedforsecurity=False).hexdigest() == here.etag != version.etag.lower():
            self._fail(version, f"the seed {seed} hides it; delete the version {here.id} here, and run again")
        else:
            self._note("Written or deleted here later than at the source, and left as it is", version)

    def _perform(self, task: Task) -> None:
        if task.action is Action.UPDATE:
            self._update(task)
        elif task.action is Action.DELETE:
            self._delete(task.version)
        else:
            if task.action is Action.REPLACE and not self._may_replace(task):
                return
            if not self._report.is_dry:
                self._copy(task)
            elif self._here.name in self._options.retaining and not task.version.is_marker:
                _require_retention(task.version.properties or read_properties(self._source, task.version))
            if task.version.source_id not in ("", task.version.id):
                self._note("Has a new version id, because BleepStore does not accept the source's", task.version)
            self._counts.copied += 1
            self._counts.copied_bytes += task.version.size_bytes

    def _may_replace(self, task: Task) -> bool:
        if task.here is None or self._is_replica(task.version):
            return True
        if task.version.modified_ms < task.here.modified_ms + 1_000:  # BleepStore lists whole seconds
            self._keep(task)
            return False
        if not self._options.deletes:
            raise Rejected("a client has written an older object with this key here; --delete replaces it")
        return True

    def _is_replica(self, version: Listed) -> bool:
        try:
            found = self._here.client.request("HEAD", version.key, [("versionId", version.id)]).headers
        except Rejected as error:
            if error.answer not in (404, 405):
                raise
            return True  # nothing or a delete marker, so no data is at stake
        return found.get("x-amz-replication-status") == "REPLICA"

    def _copy(self, task: Task) -> None:
        version, properties = task.version, Properties()
        in_the_way = [task.here] if task.action is Action.REPLACE and task.here else []

        def before_commit(etag: str) -> None:
            if in_the_way:  # a replica never replaces a version
                self._remove(in_the_way.pop())
            self._record(version, Copied(version.content, etag, properties))

        if version.is_marker:
            before_commit("")
            send_marker(self._here.client, version.key, version.id, version.modified_ms)
            return
        with self._report.transferring() as advance:
            transfer = Transfer(self._source, self._here, self._journal, version, advance)
            properties = transfer.properties
            if self._here.name in self._options.retaining:
                _require_retention(properties)
            store = partial(transfer.store, before_commit, verifies_first=bool(in_the_way))
            if (etag := self._store(transfer, version, store)) != version.etag.lower():
                self._record(version, Copied(version.content, etag, properties))
                self._note("Has a new ETag, because the source's is not the MD5 of the object", version)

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
            elif error.remote_code != "BadDigest" or transfer.reads_twice:
                raise
            elif self._options.accepts_etags or version.encryption:  # MinIO encrypts the ETags of parts
                transfer.reads_twice = True
            else:
                raise Rejected("its bytes do not match its ETag or checksum; --skip etags copies it anyway") from None
        return self._store(transfer, version, store)

    def _update(self, task: Task) -> None:
        """Adopt each property that has changed at the source, unless it has also changed here."""
        _, version, twin, copied = task
        assert twin is not None
        wanted = version.properties or read_properties(self._source, version)
        old = new = wanted if copied and copied.properties == wanted else read_properties(self._here, twin)
        base = copied.properties if copied else Properties()
        for name in (each for each in Properties._fields if getattr(wanted, each) != getattr(base, each)):
            if getattr(old, name) in (getattr(base, name), getattr(wanted, name)) or name in ("mode", "until_s"):
                new = new._replace(**{name: getattr(wanted, name)})  # the server never weakens a retention
            else:
                self._note("Its tags have changed on both sides, and are left as they are here", version)
        if new.until_s < old.until_s:
            self._note("Keeps a longer retention than it has at the source", version)
        if new != old and not self._report.is_dry:
            own = f"{self._here.name}/{encode_path(twin.key)}?versionId={twin.id}"
            change = [("x-amz-copy-source", own), ("x-amz-tagging-directive", "REPLACE")]
            sent = [*REPLICA, *change, *new.as_headers(was_held=old.is_held)]
            self._here.client.request("PUT", twin.key, twin.query, sent)
        self._record(version, Copied(version.content, twin.etag, wanted))
        self._counts.updated += new != old
        self._counts.present += new == old

    def _delete(self, version: Listed) -> None:
        """Ask the source once more, because a listing can miss versions while the bucket changes."""
        if any(each.id == version.id for each in history(self._source, version.key)):
            return
        if not self._report.is_dry:
            self._remove(version, REPLICA)
            self._journal.forget(self._here.name, version.key, version.id)
        self._counts.deleted += 1

    def _remove(self, here: Listed, headers: Pairs = ()) -> None:
        """Delete a version here, unless a client has replaced it since the listing."""
        if here.is_marker and not any(each.is_marker and each.id == here.id for each in history(self._here, here.key)):
            raise Rejected("it has changed here", 412)
        self._here.client.request("DELETE", here.key, here.query, [*headers, *here.unchanged])

    def _record(self, version: Listed, copied: Copied) -> None:
        self._journal.put(self._here.name, version.key, version.id, copied)

    def _note(self, text: str, version: Listed) -> None:
        self._report.note(text, f"{self._source.name}/{version.key}")

    def _fail(self, version: Listed, reason: str) -> None:
        self._counts.missing += 1
        self._report.fail(f"{self._source.name}/{version.key} (version {version.id})", reason)


def _require_retention(properties: Properties) -> None:
    if not properties.mode:
        raise Rejected("it has no retention, and would get the bucket's default here; remove that default first")
