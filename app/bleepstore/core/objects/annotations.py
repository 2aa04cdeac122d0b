"""Adds, reads, lists, deletes and copies annotations, the named text payloads attached to object versions."""

from __future__ import annotations

import secrets
from collections.abc import Iterator, Sequence
from contextlib import suppress

from bleepstore import runtime
from bleepstore.core.encryption.selection import is_md5
from bleepstore.core.feed.describe import update_op_id
from bleepstore.core.integrity.expected import is_intact
from bleepstore.core.store import Store
from bleepstore.domain.annotations import COUNT_MAX, Annotation, UnsupportedMediaType
from bleepstore.domain.digests import DEFAULT_ALGORITHM, Digests
from bleepstore.domain.errors import DamagedData, NoSuchAnnotation, NoSuchVersion
from bleepstore.domain.types import Checksum, Version

ON_HUB_MAX_BYTES = 65_536  # larger payloads are processed in a thread


def put(
    store: Store, version: Version, name: str, payload: bytes, algorithm: str | None, data_key: bytes | None
) -> Annotation:
    """Add an annotation to a version, replacing any with the same name. The version itself does not change.

    The checksum uses `algorithm`, which defaults to CRC64NVME. An encrypted version needs its `data_key`.
    Raises: UnsupportedMediaType, AnnotationLimitExceeded, NoSuchBucket.
    """
    now_ms = store.now_ms()
    if len(payload) > ON_HUB_MAX_BYTES:
        new, stored = runtime.offload(_new_annotation, version, name, payload, algorithm, data_key, now_ms)
    else:
        new, stored = _new_annotation(version, name, payload, algorithm, data_key, now_ms)
    # If the version was deleted concurrently, report success. The outcome is the same as if the annotation had been
    # added just before the deletion.
    with suppress(NoSuchVersion):
        store.metadata.put_annotation(version, new, stored, update_op_id(store, version))
    return new


def get(store: Store, version: Version, name: str, data_key: bytes | None) -> tuple[Annotation, bytes]:
    """Return an annotation and its payload. Raises: NoSuchAnnotation, DamagedData."""
    found = store.metadata.annotation(version, name)
    if found is None:
        raise NoSuchAnnotation(Key=version.key, AnnotationName=name)
    annotation, stored = found
    if annotation.seal is None or data_key is None:
        is_long = len(stored) > ON_HUB_MAX_BYTES
        if not (runtime.offload(is_intact, stored, annotation) if is_long else is_intact(stored, annotation)):
            store.metadata.suspect_damage()
            raise DamagedData
        return annotation, stored
    from bleepstore.core.encryption.cipher import open_inline  # imported lazily: most servers encrypt nothing

    if len(stored) > ON_HUB_MAX_BYTES:
        return annotation, runtime.offload(open_inline, data_key, annotation.seal, stored)
    return annotation, open_inline(data_key, annotation.seal, stored)


def page(store: Store, version: Version, prefix: str, after: str, limit: int) -> tuple[Sequence[Annotation], bool]:
    """Return one page of a version's annotations, up to `limit` of them, and whether more follow.

    Only annotations whose names start with `prefix` and sort after the name `after` are included.
    """
    found = store.metadata.annotations(version, prefix, after, min(limit, COUNT_MAX) + 1)
    return found[:limit], len(found) > limit


def delete(store: Store, version: Version, name: str, *, bypasses_governance: bool) -> None:
    """Permanently delete an annotation. Deleting a missing annotation succeeds. Raises: ObjectLocked."""
    store.metadata.delete_annotation(
        version, name, store.date_ms(), update_op_id(store, version), bypasses_governance=bypasses_governance
    )


def has_any(store: Store, version: Version) -> bool:
    return bool(store.metadata.annotations(version, "", "", 1))


def source_for_copy(store: Store, source: Version, old_key: bytes | None, new_key: bytes | None) -> Version:
    """Return a version whose annotations are ready to be attached to a copy of `source`.

    Pass the result to `MetadataStore.publish_annotated`. `old_key` and `new_key` are the encryption keys of the source
    and the copy, or None for an unencrypted object.

    If both objects are encrypted, or neither is, the result is `source` itself. Otherwise it is a temporary version,
    whose annotations have been encrypted or decrypted to match the copy. These annotations are kept in the metadata
    until the copy is committed.
    """
    if (old_key is None) == (new_key is None):
        return source
    return store.metadata.stage_annotations(source, _converted(store, source, old_key, new_key), store.now_ms())


def _converted(
    store: Store, source: Version, old_key: bytes | None, new_key: bytes | None
) -> Iterator[tuple[Annotation, bytes]]:
    for each in store.metadata.annotations(source, "", "", COUNT_MAX):
        with suppress(NoSuchAnnotation):  # deleted concurrently
            annotation, payload = get(store, source, each.name, old_key)
            yield _sealed(annotation, payload, new_key)


def _sealed(annotation: Annotation, payload: bytes, data_key: bytes | None) -> tuple[Annotation, bytes]:
    """Return an annotation and its payload in their stored form, encrypted if there is a `data_key`."""
    if data_key is None:
        return annotation._replace(seal=None), payload
    from bleepstore.core.encryption.cipher import seal_inline  # imported lazily: most servers encrypt nothing

    stored, seal = seal_inline(data_key, payload)
    return annotation._replace(seal=seal), stored


def _new_annotation(
    version: Version, name: str, payload: bytes, algorithm: str | None, data_key: bytes | None, now_ms: int
) -> tuple[Annotation, bytes]:
    """Build a new annotation, and return it together with its payload in stored form.

    Raises: UnsupportedMediaType if the payload is not UTF-8.
    """
    try:
        payload.decode()
    except UnicodeDecodeError:
        raise UnsupportedMediaType from None
    algorithm = algorithm or DEFAULT_ALGORITHM
    digests = Digests((algorithm,))
    digests.update(payload)
    # An annotation encrypted with SSE-KMS or SSE-C gets a random ETag, as an object does. AWS reveals the MD5 only to
    # callers who could also decrypt the payload.
    etag = digests.md5_hex() if is_md5(version.encryption) else secrets.token_hex(16)
    checksum = Checksum(algorithm, digests.checksum(algorithm))
    return _sealed(Annotation(name, now_ms, len(payload), etag, checksum), payload, data_key)
