"""The bucket that receives a report, and the keys of the report's objects.

PREFIX/SOURCE/ID/data/RANDOM.csv.gz                    an inventory's data files; or RANDOM.parquet
PREFIX/SOURCE/ID/2026-02-22T00-00Z/manifest.json       lists the data files of one run
PREFIX/SOURCE/ID/2026-02-22T00-00Z/manifest.checksum
PREFIX/SOURCE/ID/hive/dt=2026-02-22-00-00/symlink.txt
PREFIX/SOURCE/ID.csv                                   an analytics export
"""

from __future__ import annotations

import re
import time
import uuid
from typing import Final, NamedTuple

from bleepstore.core.store import Store
from bleepstore.domain.config.names import READ_ONLY
from bleepstore.domain.config.reports import PARQUET, Destination, Kind
from bleepstore.domain.encryption import EncryptionSpec
from bleepstore.domain.errors import InvalidArgument, NoSuchBucket
from bleepstore.domain.names import ACCOUNT_ID, account_id_of
from bleepstore.domain.types import Bucket

# Terraform accepts only a full ARN as an inventory's key. This is the form in which policies name the server's keys.
_OWN_KEY_ARN: Final = re.compile(rf"^arn:aws:kms:[a-z0-9-]*:{ACCOUNT_ID}:key/")


class Layout(NamedTuple):
    """Names the objects of one configuration's reports. `stem` is PREFIX/SOURCE/ID."""

    stem: str
    extension: str

    @classmethod
    def of(cls, source: Bucket, id_: str, destination: Destination) -> Layout:
        prefix = f"{destination.prefix.removesuffix('/')}/" if destination.prefix else ""
        return cls(f"{prefix}{source.name}/{id_}", "parquet" if destination.format == PARQUET else "csv.gz")

    def new_data_file(self) -> str:
        return f"{self.stem}/data/{uuid.uuid4()}.{self.extension}"

    def manifest(self, started_ms: int, extension: str = "json") -> str:
        return f"{self.stem}/{time.strftime('%Y-%m-%dT%H-%MZ', time.gmtime(started_ms // 1_000))}/manifest.{extension}"

    def symlink(self, started_ms: int) -> str:
        return f"{self.stem}/hive/dt={time.strftime('%Y-%m-%d-%H-%M', time.gmtime(started_ms // 1_000))}/symlink.txt"

    def export(self) -> str:
        return f"{self.stem}.csv"

    def examples(self, kind: Kind, now_ms: int) -> list[str]:
        """Return one key of each form that a report of this kind writes."""
        if kind is Kind.ANALYTICS:
            return [self.export()]
        return [self.new_data_file(), self.manifest(now_ms), self.manifest(now_ms, "checksum"), self.symlink(now_ms)]


def bucket_for(store: Store, source: Bucket, destination: Destination) -> Bucket:
    """Return the destination bucket, which must belong to the source bucket's owner. Raises: InvalidArgument."""
    try:
        bucket = store.metadata.bucket(destination.bucket)
    except NoSuchBucket:
        raise _invalid("does not exist", destination) from None
    if bucket.owner_id != source.owner_id:
        raise _invalid("must have the same owner as the source bucket", destination)
    account = account_id_of(bucket.owner_id)
    if destination.account_id not in (None, ACCOUNT_ID, account, bucket.owner_id):
        raise _invalid(f"belongs to the account {account}, but the configuration names another", destination)
    if READ_ONLY in bucket.documents:
        raise _invalid(f"is read-only, because {bucket.documents[READ_ONLY]}", destination)
    return bucket


def encryption_for(destination: Destination) -> EncryptionSpec | None:
    key_id = _OWN_KEY_ARN.sub("", destination.key_id)
    return EncryptionSpec(destination.encryption, key_id) if destination.encryption else None


def _invalid(problem: str, destination: Destination) -> InvalidArgument:
    name = destination.bucket
    return InvalidArgument(f"The destination bucket {name} {problem}.", ArgumentName="Bucket", ArgumentValue=name)
