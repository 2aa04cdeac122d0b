"""Adds, reads, lists and deletes the annotations of versions, and takes them along when an object is copied."""

from __future__ import annotations

import secrets
from collections.abc import Iterator, Sequence
from contextlib import suppress

from bleepstore import runtime
from bleepstore.core.encryption.selection import is_md5
from bleepstore.core.store import Store
from bleepstore.domain.annotations import COUNT_MAX, Annotation, UnsupportedMediaType
from bleepstore.domain.digests import DEFAULT_ALGORITHM, Digests
from bleepstore.domain.errors import NoSuchAnnotation, NoSuchVersion
from bleepstore.domain.names import new_op_id
from bleepstore.domain.types import Checksum, Version

AT_ONCE_MAX_BYTES = 65_536  # payloads above this are worked on in a thread


def put(
    store: Store, version: Version, name: str, payload: bytes, algorithm: str | None, data_key: bytes | None
) -> Annotation:
    """Add an annotation to a version, or replace the one of the same name. The version itself does not change.

    The checksum is computed with `algorithm`, else with CRC64NVME. `data_key` is that of an encrypted version.
    Raises: UnsupportedMediaType, AnnotationLimitExceeded, NoSuchBucket.
    """
    now_ms = store.now_ms()
    if len(payload) > AT_ONCE_MAX_BYTES:
        new, stored = runtime.offload(_described, version, name, payload, algorithm, data_key, now_ms)
    else:
        new, stored = _described(version, name, payload, algorithm, data_key, now_ms)
    # If the version has been deleted since, the result is the same as if the annotation had come first.
    with suppress(NoSuchVersion):
        store.metadata.put_annotation(version, new, stored, new_op_id())
    return new


def get(store: Store, version: Version, name: str, data_key: bytes | None) -> tuple[Annotation, bytes]:
    """Return an annotation and its text. Raises: NoSuchAnnotation, InternalError (encrypted bytes are damaged)."""
    found = store.metadata.annotation(version, name)
    if found is None:
        raise NoSuchAnnotation(Key=version.key, AnnotationName=name)
    annotation, stored = found
    if annotation.seal is None or data_key is None:
        return annotation, stored
    from bleepstore.core.encryption.cipher import open_inline  # most servers encrypt nothing

    if len(stored) > AT_ONCE_MAX_BYTES:
        return annotation, runtime.offload(open_inline, data_key, annotation.seal, stored)
    return annotation, open_inline(data_key, annotation.seal, stored)


def page(store: Store, version: Version, prefix: str, after: str, limit: int) -> tuple[Sequence[Annotation], bool]:
    """Return annotations by name, the first ones after `after`, and whether there are more than these."""
    found = store.metadata.annotations(version, prefix, after, min(limit, COUNT_MAX) + 1)
    return found[:limit], len(found) > limit


def delete(store: Store, version: Version, name: str, *, bypasses_governance: bool) -> None:
    """Delete an annotation for good. One that does not exist is no error. Raises: ObjectLocked."""
    store.metadata.delete_annotation(
        version, name, store.date_ms(), new_op_id(), bypasses_governance=bypasses_governance
    )


def has_any(store: Store, version: Version) -> bool:
    return bool(store.metadata.annotations(version, "", "", 1))


def source_for_copy(store: Store, source: Version, old_key: bytes | None, new_key: bytes | None) -> Version:
    """Return what `MetadataStore.publish_annotated` takes as the source of a copy.

    `old_key` and `new_key` are the data keys of the source and the copy. If only one of the two is encrypted, the
    annotations are encrypted or decrypted before the copy is published.
    """
    if (old_key is None) == (new_key is None):
        return source
    return store.metadata.stage_annotations(source, _converted(store, source, old_key, new_key), store.now_ms())


def _converted(
    store: Store, source: Version, old_key: bytes | None, new_key: bytes | None
) -> Iterator[tuple[Annotation, bytes]]:
    for each in store.metadata.annotations(source, "", "", COUNT_MAX):
        with suppress(NoSuchAnnotation):  # deleted meanwhile
            annotation, payload = get(store, source, each.name, old_key)
            yield _sealed(annotation, payload, new_key)


def _sealed(annotation: Annotation, payload: bytes, data_key: bytes | None) -> tuple[Annotation, bytes]:
    """Return an annotation as it is stored. `payload` is its text."""
    if data_key is None:
        return annotation._replace(seal=None), payload
    from bleepstore.core.encryption.cipher import seal_inline  # most servers encrypt nothing

    stored, seal = seal_inline(data_key, payload)
    return annotation._replace(seal=seal), stored


def _described(
    version: Version, name: str, payload: bytes, algorithm: str | None, data_key: bytes | None, now_ms: int
) -> tuple[Annotation, bytes]:
    """Return a new annotation, and its payload as it is stored. Raises: UnsupportedMediaType."""
    try:
        payload.decode()
    except UnicodeDecodeError:
        raise UnsupportedMediaType from None
    algorithm = algorithm or DEFAULT_ALGORITHM
    digests = Digests((algorithm,))
    digests.update(payload)
    # As with objects: AWS shows the MD5 of a text only where it would decrypt the text too.
    etag = digests.md5_hex() if is_md5(version.encryption) else secrets.token_hex(16)
    checksum = Checksum(algorithm, digests.checksum(algorithm))
    return _sealed(Annotation(name, now_ms, len(payload), etag, checksum), payload, data_key)


__all__ = ["delete", "get", "has_any", "page", "put", "source_for_copy"]
