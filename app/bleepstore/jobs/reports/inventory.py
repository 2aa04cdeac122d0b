"""Writes an inventory: its data files first, and then the manifests that list them.

Each data file is built in memory and has a size limit, so the memory does not grow with the bucket. The manifests are
written only after the whole bucket has been read. A run that fails or is killed therefore never looks complete.
"""

from __future__ import annotations

import hashlib
import json
import zlib
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple, Protocol

from bleepstore import runtime
from bleepstore.domain.config.reports import BUCKET_ARN, PARQUET
from bleepstore.domain.dates import iso_date
from bleepstore.jobs.reports.columns import Column, Type, columns_of
from bleepstore.jobs.reports.csv_cells import key_cell, line, text_cell
from bleepstore.jobs.reports.run import Run
from bleepstore.metadata.base import OutcomeUnknown

FILE_BYTES: Final = 8 << 20  # a data file ends with the page of rows that fills this much memory

_CELLS: Final[Mapping[Type, Callable[[Any], str]]] = {
    Type.NAME: key_cell,
    Type.TEXT: text_cell,
    Type.BOOLEAN: ("false", "true").__getitem__,
    Type.NUMBER: str,
    Type.TIME: iso_date,
}


class Encoder(Protocol):
    """Collects rows and turns them into data files. `schema` is the manifest's description of the columns."""

    content_type: str
    schema: str
    held_bytes: int  # 0 only if no row has been added since the last file

    def add(self, columns: Iterable[Sequence[Any]]) -> None:
        """Add one or more rows, given as the values of each column."""

    def take_file(self) -> bytes: ...


class CsvEncoder:
    """Writes gzip-compressed CSV without a header."""

    content_type = "application/x-gzip"

    def __init__(self, columns: Sequence[Column]) -> None:
        self.schema = ", ".join(column.name for column in columns)
        self._types = [column.type for column in columns]
        self._start_file()

    def add(self, columns: Iterable[Sequence[Any]]) -> None:
        rows = zip(*map(_cells, self._types, columns), strict=True)
        lines = list(map(line, runtime.paced(rows)))
        self._chunks.append(runtime.offload_scan(self._compressor.compress, "".join(lines).encode()))
        self.held_bytes += len(self._chunks[-1])  # the first chunk has at least the gzip header

    def take_file(self) -> bytes:
        data = b"".join([*self._chunks, self._compressor.flush()])
        self._start_file()
        return data

    def _start_file(self) -> None:
        self._compressor = zlib.compressobj(wbits=zlib.MAX_WBITS + 16)  # 16 selects the gzip format
        self._chunks: list[bytes] = []
        self.held_bytes = 0


class DataFile(NamedTuple):
    key: str
    version_id: str
    size_bytes: int
    md5_hex: str


def write_inventory(run: Run) -> Iterator[None]:
    """Write one inventory. Yields after each page of objects, so that the caller can pause."""
    columns = columns_of(run.store, run.source, run.configuration)
    encoder = _encoder(run.destination.format, columns)
    files: list[DataFile] = []
    try:
        for page in run.pages(all_versions=run.configuration.has_all_versions):
            if page:
                encoder.add(column.values(page) for column in runtime.paced(columns))
                run.objects += len(page)
            if encoder.held_bytes >= FILE_BYTES:
                files.append(_write_file(run, encoder))
            yield
        if encoder.held_bytes:
            files.append(_write_file(run, encoder))
        for file in runtime.paced(files):
            run.require_present(file.key)
        manifest = _manifest(run, encoder.schema, files)
        run.location = run.layout.manifest(run.started_ms)
        run.write(run.location, manifest, "application/json")
    except OutcomeUnknown:
        raise  # the manifest may exist
    except Exception:
        # No manifest names these files. Without this, each retry would use up more of the destination's quota.
        for file in files:
            run.discard(file.key, file.version_id)
        raise
    links = "".join(f"s3://{run.destination.bucket}/{file.key}\n" for file in files)
    run.write(run.layout.symlink(run.started_ms), links.encode(), "text/plain")
    # As at AWS, the checksum comes last, so its arrival signals a complete inventory.
    run.write(run.layout.manifest(run.started_ms, "checksum"), f"{_md5(manifest)}\n".encode(), "text/plain")


def _cells(type_: Type, values: Sequence[Any]) -> list[str]:
    """Return one column's CSV cells. Most columns have few distinct values, so each value is converted only once."""
    convert = _CELLS[type_]
    cells = {value: "" if value is None else convert(value) for value in runtime.paced(set(values))}
    return list(map(cells.__getitem__, values))


def _encoder(format_: str, columns: Sequence[Column]) -> Encoder:
    if format_ != PARQUET:
        return CsvEncoder(columns)
    from bleepstore.jobs.reports.parquet import ParquetEncoder  # needs an extra

    return ParquetEncoder(columns)


def _write_file(run: Run, encoder: Encoder) -> DataFile:
    key, data = run.layout.new_data_file(), encoder.take_file()
    md5_hex = runtime.offload_scan(_md5, data)  # with SSE-KMS, the ETag is not the MD5
    return DataFile(key, run.write(key, data, encoder.content_type).published.version_id, len(data), md5_hex)


def _manifest(run: Run, schema: str, files: Sequence[DataFile]) -> bytes:
    manifest = {
        "sourceBucket": run.source.name,
        "destinationBucket": BUCKET_ARN + run.destination.bucket,
        "version": "2016-11-30",
        "creationTimestamp": str(run.started_ms),
        "fileFormat": run.destination.format,
        "fileSchema": schema,
        "files": [{"key": file.key, "size": file.size_bytes, "MD5checksum": file.md5_hex} for file in files],
    }
    return json.dumps(manifest, indent=2).encode()


def _md5(data: bytes) -> str:
    return hashlib.md5(data, usedforsecurity=False).hexdigest()
