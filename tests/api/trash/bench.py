"""The workbench of rewinds and forks, for buckets whose trash is on."""

from contextlib import contextmanager

from bleepstore.core.objects import appends, renames, write
from bleepstore.core.trash import entries, settings
from bleepstore.domain.payload import BytesPayload
from bleepstore.domain.trash import Kept, trash_name
from bleepstore.history.jobs import Kind
from tests.api.history import workbench
from tests.unit.core.world import OWNER

KEEP_S = 7 * 86_400


@contextmanager
def opened(engine, folder, page_rows=3):
    with workbench.opened(engine, folder, page_rows) as found:
        yield TrashBench(found.metadata, found.rows_only.identities)


class TrashBench(workbench.Workbench):
    def create(self, name=None, is_versioned=True, keep_s=KEEP_S):
        self.tick()
        super().create(name, is_versioned)
        if keep_s:
            settings.turn_on(self.store, self.pair, keep_s, None)

    @property
    def pair(self):
        return settings.Pair.find(self.metadata, self.bucket)

    def delete_all(self, targets):
        self.tick()
        return write.delete_objects(self.store, self.bucket, OWNER, [write.DeleteTarget(*each) for each in targets])

    def rename(self, source, key, condition=None):
        self.tick()
        bucket, seen = self.metadata.bucket(self.bucket), self.version(source)
        options = {"seen": seen, "condition": condition, "source_condition": None, "token": None}
        return renames.rename_object(self.store, bucket, source, key, OWNER, **options).version_id

    def append(self, key, body):
        self.tick()
        bucket = self.metadata.bucket(self.bucket)
        return appends.append_object(self.store, bucket, self.version(key), BytesPayload(body), None, None)

    def kept(self):
        """Return all rows of the trash, including spare ones."""
        return [Kept.of(row) for row in self.rows(trash_name(self.bucket))] if self.pair.trash else []

    def listed(self, limit=1_000, **selection):
        return entries.listed(self.store, self.pair, entries.Selection(**selection), limit).entries

    def lost(self):
        """Return the key and the bytes of each listed entry, or None for those of a delete marker."""
        return [(each.row.key, None if each.entry.is_delete_marker else self.body(each.row)) for each in self.listed()]

    def body(self, row):
        return self._read(row).body

    def restore(self, since_ms=None, **fields):
        return self.run(Kind.RESTORE, at_ms=since_ms, **fields)
