"""Reads and validates an export file (see exporter.py). Every line is checked before an import changes anything."""

from __future__ import annotations

import gzip
import json
import os
import shutil
import stat
import string
import sys
import tempfile
import zlib
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager
from itertools import islice
from typing import IO, Any, Final, NamedTuple

from bleepstore.backup.export.exporter import FORMAT, Line
from bleepstore.domain.annotations import Annotation
from bleepstore.domain.identities import Kind
from bleepstore.domain.serialize import from_plain
from bleepstore.domain.types import Manifest, NewBucket, Part, PartRun, Upload, Version, Versioning
from bleepstore.util.text_files import text_stream

GZIP_MAGIC: Final = b"\x1f\x8b"


class ImportRefused(Exception):
    """The file cannot be imported. The message says why, and what to do."""


class NoteLine(NamedTuple):
    name: str
    text: str


class BackendLine(NamedTuple):
    name: str


class IdentityLine(NamedTuple):
    of: Kind
    name: str
    record: dict[str, Any]


class SettingsLine(NamedTuple):
    bucket: str
    versioning: Versioning
    documents: dict[str, str]


class LimitsLine(NamedTuple):
    user: str
    max_bytes: int | None
    max_objects: int | None


class VersionLine(NamedTuple):
    """One parsed version line of an export file.

    For a multipart version, the line may list all parts of the upload, but `parts` has only those that this version
    uses.
    """

    version: Version
    parts: list[Part]
    annotations: list[tuple[Annotation, bytes]]


class UploadLine(NamedTuple):
    upload: Upload
    parts: list[Part]


# The first and last lines of a file are parsed as None.
Record = NoteLine | BackendLine | IdentityLine | NewBucket | VersionLine | UploadLine | SettingsLine | LimitsLine | None
_FLAT: Final[dict[str, Any]] = {
    "note": NoteLine,
    "backend": BackendLine,
    "identity": IdentityLine,
    "settings": SettingsLine,
    "limits": LimitsLine,
}


class CheckedFile:
    """An export file that is complete and has only valid lines. It can be read repeatedly, by one reader at a time.

    Validating the file also fills these attributes:

     * `buckets` maps each bucket name to the number of the line that defines the bucket.
     * `writers` is the set of users whose quotas are charged for the file's versions.
     * `shared` holds parts by upload id and part number, for uploads that several versions share.

    The importer completes an upload when it reaches the first version that uses it. `shared` tells it which parts to
    keep for the versions further down the file.
    """

    def __init__(self, path: str, file: IO[bytes]) -> None:
        """Read and validate the whole file. Raises: ImportRefused, OSError."""
        self.path = path
        self.buckets: dict[str, int] = {}
        self.writers: set[str] = set()
        self.shared: dict[str, dict[int, Part]] = {}
        with _rejecting_damage(path):
            self._file = text_stream(file)
        self._first_runs: dict[str, tuple[PartRun, ...]] = {}
        self.lines = self._count()
        for number, line in self.numbered():
            try:
                self._register(number, parse(line))
            except (AttributeError, KeyError, TypeError, ValueError) as error:
                reason = f"{error} is missing" if isinstance(error, KeyError) else error
                raise ImportRefused(f"{path}, line {self._line_of(number)}: {reason}.") from error
        self._first_runs.clear()

    def numbered(self) -> Iterator[tuple[int, bytes]]:
        """Yield the non-empty lines, numbered consecutively from 1. Raises: ImportRefused, OSError."""
        lines = (line.encode(errors="surrogateescape") for line in self._all_lines())
        return enumerate(filter(bytes.strip, lines), 1)

    def _all_lines(self) -> Iterator[str]:
        self._file.seek(0)
        with _rejecting_damage(self.path):
            yield from iter(self._file.readline, "")

    def _line_of(self, number: int) -> int:
        """Convert a line number from `numbered()`, which skips empty lines, to the number that an editor shows."""
        filled = (at for at, line in enumerate(self._all_lines(), 1) if line.strip(string.whitespace))
        return next(islice(filled, number - 1, None))

    def _count(self) -> int:
        count, last = 0, b""
        for count, last in self.numbered():
            if count == 1:
                _require_format(self.path, last)
        if not count:
            raise ImportRefused(f"{self.path} is not complete: it is empty.")
        try:
            end = json.loads(last)
            expected = end["lines"] if end["kind"] == "end" else None
        except ValueError, KeyError, TypeError:
            expected = None
        if expected is None:
            raise ImportRefused(f"{self.path} is not complete: its last line does not say that it is the end.")
        if expected != count - 1:
            raise ImportRefused(
                f"{self.path} is not complete: its last line counts {expected} lines before it, "
                f"and there are {count - 1}."
            )
        return count

    def _register(self, number: int, record: Record) -> None:
        bucket = bucket_of(record)
        if isinstance(record, NewBucket):
            if self.buckets.setdefault(record.name, number) != number:
                raise ValueError(f"the bucket {bucket} is in the file twice")
        elif bucket is not None and bucket not in self.buckets:
            raise ValueError(f"no earlier line defines the bucket {bucket}")
        if isinstance(record, VersionLine):
            self.writers.add(record.version.writer or record.version.owner_id)
            manifest = record.version.content.manifest
            if manifest is not None:
                first = self._first_runs.setdefault(manifest.upload_id, manifest.runs)
                # Appending to an object creates versions that share one upload but have different lists of parts.
                if first != manifest.runs or manifest.upload_id in self.shared:
                    self.shared.setdefault(manifest.upload_id, {}).update((each.number, each) for each in record.parts)


@contextmanager
def open_checked(path: str, scratch: str | None = None) -> Iterator[CheckedFile]:
    """Open and validate an export file, which may be compressed with gzip. The path "-" means standard input.

    Input that can be read only once, such as a pipe, is first copied to an unnamed file in the directory `scratch` (by
    default, the system's temporary directory). Raises: ImportRefused, OSError.
    """
    with ExitStack() as stack:
        file: IO[bytes] = sys.stdin.buffer if path == "-" else stack.enter_context(open(path, "rb"))
        if path == "-" or not stat.S_ISREG(os.fstat(file.fileno()).st_mode):
            stream, file = file, stack.enter_context(tempfile.TemporaryFile(dir=scratch))
            shutil.copyfileobj(stream, file)
        file.seek(0)
        is_gzip = file.read(len(GZIP_MAGIC)) == GZIP_MAGIC
        file.seek(0)
        plain: Any = stack.enter_context(gzip.open(file)) if is_gzip else file
        yield CheckedFile("the standard input" if path == "-" else path, plain)


def parse(text: bytes) -> Record:
    """Parse one line. Raises: AttributeError, KeyError, TypeError or ValueError if the line is invalid."""
    try:
        line = json.loads(text.decode("utf-8-sig"))
    except json.JSONDecodeError as error:
        raise ValueError(f"is not valid JSON at column {error.pos + 1}: {error.msg}") from None
    except ValueError as error:
        raise ValueError(f"is not valid JSON: {error}") from None
    if not isinstance(line, dict):
        raise ValueError("is not a JSON object")
    record: Record
    match line.pop("kind"):
        case "version":
            record = _version(line)
        case "upload":
            parts = [from_plain(Part, each) for each in line.pop("parts")]
            record = UploadLine(from_plain(Upload, line), parts)
        case "bucket":
            record = from_plain(NewBucket, line)
        case "metadata" | "end":
            record = None
        case kind if kind in _FLAT:
            record = from_plain(_FLAT[kind], {name: line[name] for name in _FLAT[kind]._fields})
        case kind:
            raise ValueError(f"unknown kind {kind}")
    return record


def bucket_of(record: Record) -> str | None:
    match record:
        case NewBucket(name=name) | SettingsLine(bucket=name):
            return name
        case VersionLine(version=row) | UploadLine(upload=row):
            return row.bucket
    return None


@contextmanager
def _rejecting_damage(path: str) -> Iterator[None]:
    try:
        yield
    except (EOFError, UnicodeError, zlib.error, gzip.BadGzipFile) as error:
        raise ImportRefused(f"{path} is not complete, or damaged: {error}.") from error


def _version(line: Line) -> VersionLine:
    parts, annotated = line.pop("parts", ()), line.pop("annotations", ())
    version: Version = from_plain(Version, {**line, "sequence": 0, "is_current": False})
    manifest = version.content.manifest
    annotations = []
    for each in annotated:
        payload = from_plain(bytes, each.pop("payload"))
        annotations.append((from_plain(Annotation, each), payload))
    return VersionLine(version, [] if manifest is None else _listed(manifest, parts), annotations)


def _listed(manifest: Manifest, parts: Iterable[Line]) -> list[Part]:
    numbers = {number for run in manifest.runs for number in range(run.first_number, run.first_number + run.count)}
    return [from_plain(Part, each) for each in parts if each["number"] in numbers]


def _require_format(path: str, line: bytes) -> None:
    try:
        first = json.loads(line.decode("utf-8-sig"))
        is_ours = first["kind"] == "metadata"
    except ValueError, KeyError, TypeError:
        is_ours = False
    if not is_ours:
        raise ImportRefused(f"{path} was not written by `bleepstore export`.")
    if first.get("format") != FORMAT:
        raise ImportRefused(f"{path} was written by a newer version of BleepStore: use that version.")
