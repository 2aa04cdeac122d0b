"""Two small features of the key-value metadata engine: system properties and blob sampling.

* A system property is a named string that the server keeps for its own use, such as the installation's unique id (see
  `MetadataStore.note`).
* `some_blobs` returns a sample of the blobs that are in use.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import islice

from bleepstore.domain.types import BlobRef
from bleepstore.metadata.base import MetadataStore
from bleepstore.metadata.kv import layout
from bleepstore.metadata.kv.base import KeyValueBase
from bleepstore.metadata.kv.rows import load_ref_count

_PAGE = 1_000


class KeyedProperties(KeyValueBase, MetadataStore):
    def note(self, name: str) -> str | None:
        value = self._value(layout.CATALOGUE, layout.NOTE + name.encode())
        return None if value is None else value.decode()

    def put_note(self, name: str, text: str, expected: str | None) -> bool:
        return self._swap_note(name, text, expected)

    def list_notes(self, prefix: str, limit: int) -> Sequence[tuple[str, str]]:
        rows = islice(self._under(layout.CATALOGUE, layout.NOTE + prefix.encode()), limit)
        return [(key.removeprefix(layout.NOTE).decode(), entry.value.decode()) for key, entry in rows]

    def delete_note(self, name: str, expected: str) -> bool:
        return self._swap_note(name, None, expected)

    def _swap_note(self, name: str, text: str | None, expected: str | None) -> bool:
        row_key = layout.NOTE + name.encode()

        def attempt() -> bool:
            tx = self._in(layout.CATALOGUE)
            value = tx.get(row_key)
            if (None if value is None else value.decode()) != expected:
                return False
            tx.put(row_key, None if text is None else text.encode())
            tx.commit()
            return True

        return self._retried(attempt)

    def some_blobs(self, backend: str | None, limit: int) -> Sequence[BlobRef]:
        wanted = (blob for blob in self._blobs(backend) if _backend_of(blob) == backend)
        return list(islice(wanted, limit))

    def _blobs(self, backend: str | None) -> Iterator[BlobRef]:
        """Yield the blobs that are in use, but not necessarily those of other backends than `backend`.

        This scans the blobs' reference counts rather than the object versions. In most stores that is much less work,
        because many versions keep their data in the metadata itself and have no blob.
        """
        prefix = layout.REF_COUNT + layout.blob_content("")
        for bucket_id in self._scope_ids():
            start = prefix
            while rows := self._keyspace.scan(layout.bucket_scope(bucket_id), start, layout.prefix_end(prefix), _PAGE):
                for key, entry in rows:
                    blob = BlobRef(key[len(prefix) :].decode())
                    if load_ref_count(entry.value).count:
                        yield blob
                if len(rows) < _PAGE:
                    break
                # Jump over the references with another name, of which an origin can have millions.
                name = _backend_of(blob)
                start = key + b"\x00" if name in (None, backend) else prefix + f"{name};".encode()
        after = ("", 0)
        while parts := self.scan_parts(after, _PAGE):
            yield from (part.blob for _, part in parts)
            after = (parts[-1][0], parts[-1][1].number)


def _backend_of(blob: BlobRef) -> str | None:
    return blob.partition(":")[0] if ":" in blob else None
