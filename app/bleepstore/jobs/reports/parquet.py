"""Encodes an inventory's rows as Parquet, with the arro3 library of the extra `parquet`."""

from __future__ import annotations

import io
from collections.abc import Iterable, Sequence
from typing import Any, Final

from arro3.core import Array, DataType, Field, RecordBatch, Schema, Table
from arro3.io import write_parquet

from bleepstore import runtime
from bleepstore.jobs.reports.columns import Column, Type

# The Arrow type of each column type, and its declaration in the manifest.
_TYPES: Final = {
    Type.NAME: (DataType.string(), "binary {} (STRING)"),
    Type.TEXT: (DataType.string(), "binary {} (STRING)"),
    Type.BOOLEAN: (DataType.bool(), "boolean {}"),
    Type.NUMBER: (DataType.int64(), "int64 {}"),
    Type.TIME: (DataType.timestamp("ms", tz="UTC"), "int64 {} (TIMESTAMP(MILLIS,true))"),
}


class ParquetEncoder:
    """Holds rows in Arrow's format, and writes each file as one row group with Snappy compression."""

    content_type = "application/octet-stream"

    def __init__(self, columns: Sequence[Column]) -> None:
        self._types = [column.type for column in columns]
        self._schema = Schema(
            [Field(each.parquet_name, _TYPES[each.type][0], not each.is_required) for each in columns]
        )
        self.schema = f"message s3.inventory {{{''.join(map(_declaration, columns))}}}"
        self._batches: list[RecordBatch] = []
        self.held_bytes = 0

    def add(self, columns: Iterable[Sequence[Any]]) -> None:
        arrays = list(map(_array, self._types, columns))
        self._batches.append(RecordBatch.from_arrays(arrays, schema=self._schema))
        self.held_bytes += self._batches[-1].nbytes

    def take_file(self) -> bytes:
        table = Table.from_batches(self._batches, schema=self._schema)
        self._batches, self.held_bytes = [], 0
        return runtime.offload_scan(_encode, table)


def _declaration(column: Column) -> str:
    presence = "required" if column.is_required else "optional"
    return f"  {presence} {_TYPES[column.type][1].format(column.parquet_name)};"


def _array(type_: Type, values: Sequence[Any]) -> Array:
    arrow_type = _TYPES[type_][0]
    return Array(values, DataType.int64()).cast(arrow_type) if type_ is Type.TIME else Array(values, arrow_type)


def _encode(table: Table) -> bytes:
    file = io.BytesIO()
    write_parquet(table, file, compression="snappy", skip_arrow_metadata=True)
    return file.getvalue()
