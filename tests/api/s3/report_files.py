"""Configures inventories and analytics exports, and reads their files as a consumer would."""

from __future__ import annotations

import csv
import gzip
import hashlib
import io
import json
from collections.abc import Iterable
from typing import Any
from urllib.parse import unquote_plus

from tests.support.waiting import LONG_PATIENCE_S, wait_until

Row = dict[str, str]


def inventory(
    destination: str, format_: str = "CSV", *, all_versions: bool = False, fields: Iterable[str] = (), **more: Any
) -> dict[str, Any]:
    """Return an inventory configuration with the id "all". `more` has members of it or of its destination."""
    of_destination = {name: more.pop(name) for name in ("Prefix", "Encryption", "AccountId") if name in more}
    target = {"Bucket": f"arn:aws:s3:::{destination}", "Format": format_, **of_destination}
    return {
        "Id": "all",
        "IsEnabled": True,
        "Destination": {"S3BucketDestination": target},
        "Schedule": {"Frequency": "Daily"},
        "IncludedObjectVersions": "All" if all_versions else "Current",
        **({"OptionalFields": list(fields)} if fields else {}),
        **more,
    }


def put_inventory(s3: Any, source: str, destination: str, format_: str = "CSV", **options: Any) -> None:
    document = inventory(destination, format_, **options)
    s3.put_bucket_inventory_configuration(Bucket=source, Id=document["Id"], InventoryConfiguration=document)


def put_analytics(s3: Any, source: str, destination: str, **members: Any) -> None:
    target = {"S3BucketDestination": {"Bucket": f"arn:aws:s3:::{destination}", "Format": "CSV"}}
    analysis = {"DataExport": {"OutputSchemaVersion": "V_1", "Destination": target}}
    document = {"Id": "all", "StorageClassAnalysis": analysis, **members}
    s3.put_bucket_analytics_configuration(Bucket=source, Id=document["Id"], AnalyticsConfiguration=document)


def keys_in(s3: Any, bucket: str, prefix: str = "") -> list[str]:
    return [each["Key"] for each in s3.list_objects_v2(Bucket=bucket, Prefix=prefix).get("Contents", ())]


def read(s3: Any, bucket: str, key: str) -> bytes:
    data: bytes = s3.get_object(Bucket=bucket, Key=key)["Body"].read()
    return data


def wait_for_manifest(s3: Any, bucket: str, prefix: str = "") -> Any:
    """Wait until an inventory under the prefix is complete, and return the newest manifest."""
    found = wait_until(
        lambda: [key for key in keys_in(s3, bucket, prefix) if key.endswith(".checksum")], "a manifest", LONG_PATIENCE_S
    )
    return json.loads(read(s3, bucket, f"{found[-1].removesuffix('checksum')}json"))


def files_of(s3: Any, manifest: Any) -> list[bytes]:
    """Return an inventory's data files, after checking them against the manifest."""
    files = [read(s3, manifest["destinationBucket"].rpartition(":")[2], each["key"]) for each in manifest["files"]]
    described = [(each["size"], each["MD5checksum"]) for each in manifest["files"]]
    assert [(len(data), hashlib.md5(data).hexdigest()) for data in files] == described
    return files


def rows_of(s3: Any, manifest: Any) -> list[Row]:
    """Return an inventory's rows in a form that is the same for both formats.

    Column names are in lower case without underscores, keys are decoded, and the other values are as in CSV.
    """
    if manifest["fileFormat"] == "Parquet":
        return [row for data in files_of(s3, manifest) for row in _parquet_rows(data)]
    text = b"".join(map(gzip.decompress, files_of(s3, manifest))).decode()
    names = manifest["fileSchema"].lower().split(", ")
    rows = [dict(zip(names, cells, strict=True)) for cells in csv.reader(io.StringIO(text))]
    return [row | {"key": unquote_plus(row["key"])} for row in rows]


def put_metrics(s3: Any, bucket: str, id_: str, **members: Any) -> None:
    s3.put_bucket_metrics_configuration(Bucket=bucket, Id=id_, MetricsConfiguration={"Id": id_, **members})


def _parquet_rows(data: bytes) -> list[Row]:
    from arro3.io import read_parquet

    table = read_parquet(io.BytesIO(data)).read_all()
    names = [name.replace("_", "") for name in table.column_names]
    columns = [map(_as_in_csv, column.to_pylist()) for column in table.columns]
    return [dict(zip(names, values, strict=True)) for values in zip(*columns, strict=True)]


def _as_in_csv(value: Any) -> str:
    if hasattr(value, "strftime"):
        return str(value.strftime("%Y-%m-%dT%H:%M:%S.000Z"))
    return "" if value is None else str(value).lower() if isinstance(value, bool) else str(value)
