"""A bucket's attachment to an origin, and the references to bytes that only the origin has (origins/DESIGN.md)."""

from __future__ import annotations

import enum
import json
import secrets
import time
from typing import Final, NamedTuple

from bleepstore.domain.config.names import ORIGIN, ORIGIN_FINDINGS, ORIGIN_WRITES
from bleepstore.domain.serialize import from_plain, to_plain
from bleepstore.domain.types import ORIGIN_MARK, BlobRef, Bucket
from bleepstore.util.sized_cache import DOCUMENTS_MAX_BYTES, sized_cache

SCAN_EVERY_MAX_S: Final = 30 * 86_400


class State(enum.StrEnum):
    INDEXING = "indexing"  # the rows are incomplete
    FOLLOWING = "following"
    TAKEN_OVER = "taken-over"
    DETACHED = "detached"


class Copy(enum.StrEnum):
    NEVER = "never"
    ON_READ = "on-read"
    ALL = "all"


class Fingerprint(NamedTuple):
    """Sums up a listing of the origin, so that a later one shows whether anybody has written to it."""

    digest: int = 0
    newest_ms: int = 0  # by the origin's clock


class Attachment(NamedTuple):
    """The bucket document ORIGIN. It outlives a detach, so that attaching again changes nothing."""

    origin: str
    location: str  # where the origin was at its first scan
    state: State = State.INDEXING
    copy: Copy = Copy.NEVER
    scan_every_s: int | None = None  # None: automatic; 0: only on request
    taken_over: Fingerprint | None = None

    @property
    def is_scanned(self) -> bool:
        return self.state in (State.INDEXING, State.FOLLOWING)

    def dump(self) -> str:
        return json.dumps(to_plain(self), separators=(",", ":"))


class Findings(NamedTuple):
    """The bucket document ORIGIN_FINDINGS: what scans have learnt, and a restore must not forget.

    It is apart from the attachment, because earlier releases reject fields that they do not know.
    """

    patterns: tuple[str, ...] = ()  # the origin's `exclude` in the server's last round
    has_excluded_rows: bool = False  # the patterns may still match some rows
    own_names: tuple[str, ...] = ()  # the parts of backup repositories, and the exports, that have rows
    is_searched: bool = False  # no other row is that of an export
    held: tuple[str, ...] = ()  # a sample of the missing keys. While the origin lacks one, removals need consent
    dot_file: str = ""  # one of the keys that a file manager would hide
    scanned_without: tuple[str, ...] = ()  # the patterns of the last scan, and so of its fingerprint
    tags_digest: int = 0  # at the take-over

    def dump(self) -> str:
        return json.dumps(to_plain(self), separators=(",", ":"), ensure_ascii=False)


class Conditions(NamedTuple):
    """Which kinds of change an origin refuses when their condition does not hold."""

    create: bool = False
    replace: bool = False
    delete: bool = False


class Writes(NamedTuple):
    """The bucket document ORIGIN_WRITES: what scans have learnt about a writable origin. It outlives the setting."""

    mark: str = ""  # stored before the origin gets it
    is_marked: bool = False
    conditions: Conditions = Conditions()
    obstacle: str = ""  # why writes get 503, for the operator
    mounts: tuple[str, ...] = ()  # other file systems below a directory
    kept: tuple[str, ...] = ()  # some of the files that a write has displaced, and did not dare to delete

    def dump(self) -> str:
        return json.dumps(to_plain(self), separators=(",", ":"))


def writes_of(bucket: Bucket) -> Writes:
    return _load_writes(bucket.documents.get(ORIGIN_WRITES, "{}"))


def findings_of(bucket: Bucket) -> Findings:
    return _load_findings(bucket.documents.get(ORIGIN_FINDINGS, "{}"))


def attachment_of(bucket: Bucket) -> Attachment | None:
    text = bucket.documents.get(ORIGIN)
    return None if text is None else _load(text)


def new_reference(origin: str, token: str, crc: bytes = b"") -> BlobRef:
    """Return "@ORIGIN:NONCE.TOKEN", or "@ORIGIN:NONCE~CRC.TOKEN" with the CRC-32 of an object that we have written.

    The nonce keeps a reference that the sweep has condemned from recurring.
    """
    nonce = f"{time.time_ns() // 1_000:x}{secrets.token_urlsafe(6)}"  # ascending, so a scan appends to the blob index
    return BlobRef(f"{ORIGIN_MARK}{origin}:{nonce}{'~' if crc else ''}{crc.hex()}.{token}")


def origin_and_token(ref: BlobRef) -> tuple[str, str]:
    origin, _, rest = ref.removeprefix(ORIGIN_MARK).partition(":")
    return origin, rest.partition(".")[2]


def crc_in(ref: BlobRef) -> bytes:
    """Return the CRC-32 in a reference, or b""."""
    return bytes.fromhex(ref.partition(":")[2].partition(".")[0].partition("~")[2])


@sized_cache(DOCUMENTS_MAX_BYTES)
def _load(text: str) -> Attachment:
    attachment: Attachment = from_plain(Attachment, json.loads(text))
    return attachment


@sized_cache(DOCUMENTS_MAX_BYTES)
def _load_findings(text: str) -> Findings:
    findings: Findings = from_plain(Findings, json.loads(text))
    return findings


@sized_cache(DOCUMENTS_MAX_BYTES)
def _load_writes(text: str) -> Writes:
    writes: Writes = from_plain(Writes, json.loads(text))
    return writes
