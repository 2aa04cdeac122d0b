"""Faults to inject into a server. Each is a function that patches the calling process.

For each fault, the check of the corresponding guarantee runs against the faulty server and must fail. The faults are
defined here so that the product needs no switches for them.
"""

from __future__ import annotations

import hashlib
import io
import json
import os
import posixpath
import re
import unicodedata
from collections import Counter, defaultdict
from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from urllib.parse import unquote, unquote_to_bytes

from bleepstore import runtime
from bleepstore.auth import chunked, presigned_parser, signature_parser, signer_cache, sigv4
from bleepstore.auth.authz import resource as access
from bleepstore.auth.payload_mode import HEADER, read_mode
from bleepstore.core.objects import ingest, write as objects
from bleepstore.domain.errors import BlobMissing, IncompleteBody, PreconditionFailed
from bleepstore.domain.names import canonical_id
from bleepstore.domain.principals import Principal
from bleepstore.iceberg.catalog import Catalog
from bleepstore.metadata.sql import objects as mutations
from bleepstore.metadata.sql.generations import GenerationCounters
from bleepstore.metadata.sqlite import readers
from bleepstore.metadata.sqlite.store import SqliteStore
from bleepstore.observe import health
from bleepstore.origins import access as origin_access, marks
from bleepstore.origins.scan import Scan
from bleepstore.origins.sources.directory import drafts, writer as directory_writer
from bleepstore.runtime.back_off import retry
from bleepstore.s3 import pipeline, xml
from bleepstore.s3.access import authorize
from bleepstore.s3.parsing import body, copy_source, headers
from bleepstore.s3.request import Query, Target
from bleepstore.s3.routing import target
from bleepstore.s3.views import common
from bleepstore.s3.views.buckets import listing
from bleepstore.s3.views.objects import reading
from bleepstore.s3.web import cors_headers
from bleepstore.s3.xml import read, tree
from bleepstore.server.http import body as wire
from tests.support.waiting import POLL_S

ROOT = Principal(canonical_id("root"), "root", "", is_root=True)


def _put(owner: Any, **changed: Any) -> None:
    """Replace attributes, asserting that they exist. Patching a renamed attribute would inject no fault."""
    for name, value in changed.items():
        assert hasattr(owner, name), f"{owner} has no {name}"
        setattr(owner, name, value)


# -- Signatures and access (S-01) --------------------------------------------------------------------------------


def everybody_is_root() -> None:
    """Treat every request as root's, without checking its signature."""

    def authenticate(
        self: Any, method: str, path: str, query: str, headers: Sequence[tuple[str, str]]
    ) -> sigv4.Authenticated:
        mode = read_mode(dict(headers).get(HEADER, "UNSIGNED-PAYLOAD"))
        return sigv4.Authenticated(ROOT, replace(mode, sha256=None, is_streaming=False, has_signatures=False))

    _put(sigv4.Authenticator, authenticate=authenticate)


def any_signature_will_do() -> None:
    _put(sigv4, _is_signature=lambda *_: True)
    _put(sigv4.Authenticator, _authenticate_known=lambda *_: None)


def origins_are_reflected() -> None:
    """Let every web origin read everything, with the visitor's credentials."""

    def enter(self: Any, bucket: Any) -> None:
        self._bucket = bucket
        origin = self._headers.get("origin") or ""
        self._allowed = [("Access-Control-Allow-Origin", origin), ("Access-Control-Allow-Credentials", "true")]

    _put(cors_headers.CrossOriginRequest, enter=enter)


def scopes_are_not_compared() -> None:
    """Accept any region, service and date in the credential scope, as long as the signature matches them."""
    _put(signature_parser, check_scope=lambda *_: None)
    _put(presigned_parser, check_scope=lambda *_: None)


def signatures_never_expire() -> None:
    _put(signature_parser, SKEW_MAX_S=1 << 40)
    _put(presigned_parser, _check_validity=lambda *_: None)


def unsigned_headers_count() -> None:
    """Accept headers that the signature does not cover."""
    _put(sigv4, _check_signed=lambda *_: None)
    _put(signer_cache, unsigned_headers=lambda *_: [])


def strangers_may() -> None:
    """Authenticate callers, but never check their permissions."""
    _put(pipeline, authorise=authorize._require_version)


def bucket_owners_may_all() -> None:
    """Let a bucket's owner read the objects that others have written to the bucket."""
    permits = access._permits_object

    def permits_more(principal: Any, grounds: Any, bucket: Any, version: Any) -> bool:
        return bucket.owner_id == principal.id or permits(principal, grounds, bucket, version)

    _put(access, _permits_object=permits_more)


def absence_is_no_secret() -> None:
    """S-11: reveal to every caller that a key does not exist."""
    _put(access, may_list=lambda *_: True)


def denials_take_longer_where_a_key_exists() -> None:
    """S-11."""
    authorise = authorize.authorise

    def authorise_slowly(request: Any) -> None:
        if request.version is not None:
            hashlib.sha256(bytes(4_000_000)).digest()
        authorise(request)

    _put(pipeline, authorise=authorise_slowly)


def health_tells_the_environment() -> None:
    """S-19."""
    assert isinstance(health.PROBES, dict)
    health.PROBES["/health"] = lambda _: (200, json.dumps(dict(os.environ)).encode())


# -- XML documents (S-03) ----------------------------------------------------------------------------------------


def documents_follow_references() -> None:
    """Parse XML with a parser that opens the external entities that a document declares."""
    from xml import sax
    from xml.sax.handler import feature_external_ges

    parse = tree.parse

    def parse_twice(document: bytes, *rest: Any) -> tree.Element:
        trusting = sax.make_parser()
        trusting.setFeature(feature_external_ges, True)
        try:
            trusting.parse(io.BytesIO(document))
        except sax.SAXException, OSError:
            pass
        return parse(document, *rest)

    _put(read, parse=parse_twice)


def documents_may_be_long() -> None:
    """S-04: remove the size limits on XML documents, both when receiving and when parsing them."""
    _put(xml, CONFIGURATION_MAX_BYTES=1 << 40)
    _put(read, parse=lambda document, root, _max_bytes=0, *rest: tree.parse(document, root, 1 << 40, *rest))
    _put(read, DELETE_MAX_BYTES=1 << 40, COMPLETE_MAX_BYTES=1 << 40)


# -- Arbitrary input (S-24) --------------------------------------------------------------------------------------


def numbers_are_trusted() -> None:
    """Convert numeric parameters without validating them."""
    _put(common, limit_parameter=lambda query, name, maximum, **_: min(int(query.get(name) or maximum), maximum))
    _put(listing, limit_parameter=common.limit_parameter)


# -- Names (S-05, S-07) ------------------------------------------------------------------------------------------


def _with_keys_by(change: Callable[[str], str]) -> None:
    parse = target.parse_target

    def parse_target(raw: str, host: str, domains: Sequence[str]) -> tuple[Target, Query]:
        parsed, query = parse(raw, host, domains)
        return parsed._replace(key=parsed.key and change(parsed.key)), query

    _put(pipeline, parse_target=parse_target)


def dots_are_resolved() -> None:
    """Normalise keys as if they were file paths."""
    _with_keys_by(lambda key: posixpath.normpath("/" + key).lstrip("/") or key)


def slashes_are_merged() -> None:
    _with_keys_by(lambda key: re.sub("//+", "/", key))


def keys_are_composed() -> None:
    """Treat the two Unicode normal forms of a key as the same key."""
    _with_keys_by(lambda key: unicodedata.normalize("NFC", key))


def keys_are_decoded_twice() -> None:
    _with_keys_by(unquote)


def copy_sources_are_decoded_twice() -> None:
    _put(copy_source, unquote_to_bytes=lambda text: unquote_to_bytes(unquote_to_bytes(text)))


def objects_are_written_by_their_key() -> None:
    """Write an extra file for each object, with a path built from the object's key."""
    put = objects.put_object

    def put_object(store: Any, new: Any, *rest: Any) -> objects.Stored:
        path = Path(f"{store.storage._below._below._location.root}/by-key/{new.key}")
        try:
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(b"a copy")
        except OSError, ValueError:
            pass
        return put(store, new, *rest)

    _put(objects, put_object=put_object)


# -- SQL statements (S-27) ---------------------------------------------------------------------------------------


def keys_are_written_into_statements() -> None:
    def look_up_row(connection: Any, bucket: str, key: str, version_id: str | None, inline: bool) -> Any:
        text = readers._LOOK_UP[version_id is not None, inline].replace("?2", f"'{key}'")
        params = (bucket, key) if version_id is None else (bucket, key, version_id)
        return connection.execute(f"{text} AND ?2 IS NOT NULL", params).get

    _put(readers, _look_up_row=look_up_row)


def headers_set_internal_metadata() -> None:
    """S-08: store headers as metadata even if their names are reserved for internal use."""
    user_metadata = headers._user_metadata

    def kept(given: Any) -> tuple[tuple[str, str], ...]:
        return user_metadata(given) + tuple(given.with_prefix("x-amz-bleepstore-"))

    _put(headers, _user_metadata=kept, ATTRIBUTE_HEADERS=(*headers.ATTRIBUTE_HEADERS, "x-amz-bleepstore-"))


# -- Bodies (R-09) -----------------------------------------------------------------------------------------------


def _end_quietly(is_chunked: bool) -> None:
    """Treat the end of the connection as the end of the body, as Gunicorn's own gevent workers do."""
    receive, read_into = wire.BodyReader.receive, wire.BodyReader.read_into

    def quiet(self: wire.BodyReader, max_bytes: int) -> bytes:
        try:
            return receive(self, max_bytes)
        except IncompleteBody:
            if self.is_chunked != is_chunked:
                raise
            return b""

    def quiet_into(self: wire.BodyReader, room: memoryview) -> int | None:
        try:
            return read_into(self, room)
        except IncompleteBody:
            if self.is_chunked != is_chunked:
                raise
            self._failure, self._rest, self._chunks = None, 0, None
            return None

    _put(wire.BodyReader, receive=quiet, read_into=quiet_into)


def short_bodies_end_quietly() -> None:
    """Let a body with a Content-Length end early without an error. This removes one of two defences."""
    _end_quietly(is_chunked=False)


def bodies_are_not_counted() -> None:
    """Accept a body that is shorter than declared, both in the body reader and in the payload check (I10)."""
    short_bodies_end_quietly()
    _put(body.RequestPayload, finish=lambda self: self._chunks().finish() if self._mode.is_streaming else {})


def chunked_bodies_end_quietly() -> None:
    """Accept a chunked body without its last chunk."""
    _end_quietly(is_chunked=True)


def aws_chunks_need_no_end() -> None:
    """Accept an aws-chunked body that stops at any point."""
    _put(chunked.ChunkedDecoder, finish=lambda self: self._trailers)


def digests_are_not_compared() -> None:
    """R-10."""
    _put(ingest, verify=lambda *_: None)


# -- Concurrent requests (R-21 to R-24) --------------------------------------------------------------------------


def conditions_are_looked_at_first() -> None:
    """Check conditions before the commit. The first request that passes waits until a second one has passed too."""
    publish = SqliteStore.publish
    passed: Counter[tuple[str, str]] = Counter()

    def look_then_publish(self: Any, new: Any, condition: Any, op_id: str) -> Any:
        if condition is not None:
            version = self.look_up(new.bucket, new.key).version
            if version is not None and not version.is_delete_marker:
                raise PreconditionFailed
            passed[new.bucket, new.key] += 1
            while passed[new.bucket, new.key] < 2:
                runtime.sleep(POLL_S)
        return publish(self, new, None, op_id)

    _put(SqliteStore, publish=look_then_publish)


def if_match_is_ignored() -> None:
    """Write without checking If-Match. The first such write waits for a second one, so that one of the two is lost."""
    publish, arrived = SqliteStore.publish, []

    def publish_anyway(self: Any, new: Any, condition: Any, op_id: str) -> Any:
        if condition is None or not condition.if_match:
            return publish(self, new, condition, op_id)
        arrived.append(op_id)
        while len(arrived) < 2:
            runtime.sleep(POLL_S)
        return publish(self, new, None, op_id)

    _put(SqliteStore, publish=publish_anyway)


def applied_writes_are_refused() -> None:
    """Apply each write with If-Match, and make the Iceberg catalogue believe that its condition has failed."""
    publish = SqliteStore.publish

    def publish_and_refuse(self: Any, new: Any, condition: Any, op_id: str) -> Any:
        published = publish(self, new, condition, op_id)
        if condition is not None and condition.if_match:
            raise PreconditionFailed
        return published

    _put(SqliteStore, publish=publish_and_refuse)
    _put(Catalog, _has_happened=lambda *_: False)


def completes_are_not_fenced() -> None:
    """Commit CompleteMultipartUpload without checking that the upload is still open.

    Each request waits until a second request with a different part list has arrived.
    """
    publish = SqliteStore.publish
    etags: defaultdict[str, set[str]] = defaultdict(set)

    def publish_together(self: Any, new: Any, condition: Any, op_id: str) -> Any:
        if new.completes is not None:
            etags[new.completes.upload_id].add(new.etag)
            while len(etags[new.completes.upload_id]) < 2:
                runtime.sleep(POLL_S)
        return publish(self, new, condition, op_id)

    _put(SqliteStore, publish=publish_together)
    _put(mutations, PUBLISH_UPLOAD=replace(mutations.PUBLISH_UPLOAD, plan=mutations._publish_plan("")))


def _remembering(call: Callable[..., Any], is_kept: Callable[[Any], object]) -> Callable[..., Any]:
    """Wrap `call` so that it caches for ever the first result that satisfies `is_kept`, for each set of arguments."""
    remembered: dict[str, Any] = {}

    def answer(self: Any, *question: Any, **options: Any) -> Any:
        name = repr((question, options))
        if name in remembered:
            return remembered[name]
        found = call(self, *question, **options)
        return remembered.setdefault(name, found) if is_kept(found) else found

    return answer


def reads_are_remembered() -> None:
    look_up = _remembering(SqliteStore.look_up, lambda found: found.version)
    _put(SqliteStore, look_up=look_up, known=lambda *_, **__: None, look_up_at_once=lambda *_, **__: None)


def listings_are_remembered() -> None:
    _put(SqliteStore, list_current=_remembering(SqliteStore.list_current, lambda _: True))


def nobody_makes_the_caches_stale() -> None:
    _put(GenerationCounters, begin=lambda *_: None, end=lambda *_: None)


def users_are_remembered() -> None:
    """Hide changes to users from the other workers."""
    _put(SqliteStore, identities_generation=lambda _: 0)


# -- Long work (R-35) --------------------------------------------------------------------------------------------


def nobody_else_has_a_turn() -> None:
    """Do all of a request's work without yielding to other requests."""
    _put(runtime.Yielder, pause=lambda _: None)


def markup_may_be_long() -> None:
    """Remove the size limit on XML markup, so that every tag is read to its end."""
    _put(tree, MARKUP_MAX_BYTES=1 << 40)


# -- Writable origins (I19) --------------------------------------------------------------------------------------


def displaced_files_are_not_compared() -> None:
    """Trust the comparison before a swap."""
    _put(drafts, has_token=lambda *_: True)


def scans_take_no_lock() -> None:
    _put(Scan, _update_locked=lambda self, pair: self._update_all([pair]))


def readers_take_no_lock() -> None:
    """Index a changed file, and read it again, while its writer may be about to commit."""
    _put(origin_access, marks=SimpleNamespace(is_guarded=lambda *_: False))
    retries_take_no_lock()


def retries_take_no_lock() -> None:
    """Let writers replace an object while a reader tries again."""

    def download_again(request: Any) -> Any:
        return retry(
            lambda: reading._download(request, common.require_replacement(request), may_be_stale=False),
            BlobMissing,
            reading.ORIGIN_PAUSES_S,
        )

    _put(reading, _download_again=download_again)


def marks_are_not_checked() -> None:
    _put(marks, _why_away=lambda *_: "")


def origins_files_are_not_synced() -> None:
    _skip_syncs(drafts)


def origins_folders_are_not_synced() -> None:
    """Skip the sync after a file has got or lost its name. New folders and marks are still synced."""
    _skip_syncs(directory_writer)
    create_mark = directory_writer.DirectoryWriter.create_mark

    def create_durable_mark(self: Any) -> None:
        create_mark(self)
        for folder in (self._root.path, os.path.dirname(self._root.path)):
            os.fsync(os.open(folder, os.O_RDONLY))

    _put(directory_writer.DirectoryWriter, create_mark=create_durable_mark)


def _skip_syncs(module: Any) -> None:
    _put(module, syscalls=SimpleNamespace(**vars(module.syscalls) | {"fsync": lambda _: None}))


FAULTS: dict[str, Callable[[], None]] = {
    fault.__name__: fault
    for fault in (
        everybody_is_root,
        any_signature_will_do,
        origins_are_reflected,
        scopes_are_not_compared,
        signatures_never_expire,
        unsigned_headers_count,
        strangers_may,
        bucket_owners_may_all,
        absence_is_no_secret,
        health_tells_the_environment,
        denials_take_longer_where_a_key_exists,
        documents_follow_references,
        documents_may_be_long,
        numbers_are_trusted,
        dots_are_resolved,
        slashes_are_merged,
        keys_are_composed,
        keys_are_decoded_twice,
        copy_sources_are_decoded_twice,
        objects_are_written_by_their_key,
        keys_are_written_into_statements,
        headers_set_internal_metadata,
        short_bodies_end_quietly,
        bodies_are_not_counted,
        chunked_bodies_end_quietly,
        aws_chunks_need_no_end,
        digests_are_not_compared,
        conditions_are_looked_at_first,
        if_match_is_ignored,
        applied_writes_are_refused,
        completes_are_not_fenced,
        reads_are_remembered,
        listings_are_remembered,
        nobody_makes_the_caches_stale,
        users_are_remembered,
        nobody_else_has_a_turn,
        markup_may_be_long,
        displaced_files_are_not_compared,
        scans_take_no_lock,
        readers_take_no_lock,
        retries_take_no_lock,
        marks_are_not_checked,
        origins_files_are_not_synced,
        origins_folders_are_not_synced,
    )
}
