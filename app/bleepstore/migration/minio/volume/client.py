"""Answers a migration's requests from MinIO's drives, as the running MinIO would."""

from __future__ import annotations

import json
import os
import re
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from typing import Final

from bleepstore.config import ConfigError
from bleepstore.config.minio.take_over_record import activity_ns
from bleepstore.config.state_file.schema import Entry
from bleepstore.config.values.keys import MasterKey
from bleepstore.domain.dates import exact_time
from bleepstore.domain.xml_text import escape
from bleepstore.migration.minio.volume import buckets, identities, server_settings
from bleepstore.migration.minio.volume.catalog import Catalog
from bleepstore.migration.minio.volume.drives import Drives
from bleepstore.migration.minio.volume.objects import Object
from bleepstore.migration.minio.volume.obstacles import DAMAGED, Obstacle
from bleepstore.migration.report import Report
from bleepstore.migration.service import Service
from bleepstore.migration.versions import Listed
from bleepstore.s3_client.client import Client, Download, Pairs, Response, Stream
from bleepstore.s3_client.errors import Rejected

# MinIO accepts ACLs and ignores them, so an application may send `public-read` with objects that must stay private.
_IMPLIED: Final = {
    "versioning": b"<VersioningConfiguration/>",
    "publicAccessBlock": b"<PublicAccessBlockConfiguration><IgnorePublicAcls>true</IgnorePublicAcls>"
    b"</PublicAccessBlockConfiguration>",
}


def open_volume(
    directories: Sequence[str], root_user: str, masters: Sequence[MasterKey], skipped: Collection[str], report: Report
) -> Service:
    """Return the source for these drives. `root_user` owns some service accounts. Raises: ConfigError."""
    catalog = Catalog(Drives(directories), masters, skipped, report)
    try:
        if server_settings.has_several_pools(catalog):
            raise ConfigError(f"the MinIO of {directories[0]} had several pools; copy from the running MinIO")
    except Obstacle as error:
        if not catalog.drives.is_single:
            report.fail(server_settings.POOLS, f"{error}, so there may be objects in further pools")
    return Service("MinIO's volume", VolumeClient(catalog, root_user))


class VolumeClient(Client):
    """Listings and identities have methods of their own. All methods raise Rejected."""

    def __init__(self, catalog: Catalog, root_user: str) -> None:
        super().__init__(catalog.drives.roots[0], "", "", root_user, "", is_read_only=True)
        self.catalog = catalog
        self._activity = [activity_ns(each) for each in catalog.drives.roots]

    def listed(self, key: str | None) -> Iterator[Listed]:
        """Yield the versions of one key, or of all keys in any order."""
        if key is None:
            return self.catalog.walk(self.bucket, verifies=DAMAGED in self.catalog.skipped, names_files=True)
        return self.catalog.history(self.bucket, key)

    def is_intact(self, version: Listed) -> bool:
        """Verify a version that has not been verified while it was copied."""
        found = self._object(version.key, version.id)
        return bool(found.scheme) or found.matches_etag()

    def identities(self) -> dict[str, Entry]:
        try:
            settings = server_settings.stored(self.catalog)
        except Obstacle as error:
            raise Obstacle(f"{server_settings.CONFIG}: {error}") from None
        for each in settings:
            if server_settings.RESTRICTS.get(each.kind):
                raise Obstacle(f"the setting {each.name} decides who has which rights, and is not supported")
        return identities.read(self.catalog)

    def finish(self, *, has_all_buckets: bool = True) -> None:
        """Add what no request has asked for to the report, and fail if MinIO has touched the drives meanwhile."""
        catalog, report = self.catalog, self.catalog.report
        if has_all_buckets:
            catalog.report_other_folders()
            catalog.leftovers.outside(catalog.buckets())
        catalog.leftovers.uploads()
        if catalog.drives.missing:
            report.note("Read without some drives", f"{catalog.drives.missing} were not named")
        with suppress(Obstacle):
            for each in server_settings.stored(catalog):
                report.note("A setting of the MinIO server, which is not copied", each.name)
        if self._activity != [activity_ns(each) for each in catalog.drives.roots]:
            report.fail(self.endpoint, "MinIO is still running on it; stop MinIO first")

    def request(
        self, method: str, key: str = "", query: Pairs = (), headers: Pairs = (), body: bytes | Stream = b""
    ) -> Response:
        if method not in ("GET", "HEAD"):
            raise Rejected("this client only reads")
        return self.download(key, query, headers, is_head=method == "HEAD").whole()

    def download(self, key: str, query: Pairs = (), headers: Pairs = (), *, is_head: bool = False) -> Download:
        asked = dict(query)
        if not key or self.bucket == "minio":  # MinIO reserves that name for its own API
            return _Download({"server": "MinIO"}, iter([self._document(key, asked)]))
        if asked.keys() - {"versionId", "partNumber"}:
            raise Rejected("there is no such sub-resource", 404)
        found = self._object(key, asked.get("versionId", ""))
        start, size_bytes = 0, found.size_bytes
        if number := int(asked.get("partNumber", 0)):
            start, size_bytes = sum(found.part_sizes[: number - 1]), sum(found.part_sizes[number - 1 : number])
        elif wanted := re.fullmatch(r"bytes=(\d+)-(\d+)", dict(headers).get("range", "")):
            start, size_bytes = int(wanted[1]), min(int(wanted[2]) + 1, size_bytes) - int(wanted[1])
        chunks = found.read(start, 0 if is_head else size_bytes)
        return _Download(found.headers() | {"content-length": str(size_bytes)}, chunks)

    def _object(self, key: str, version_id: str) -> Object:
        stored = self.catalog.stored(self.bucket, key, version_id)
        if stored is None or stored.version.is_marker:
            raise Rejected("there is no such object", 405 if stored and version_id else 404, "NoSuchKey")
        return self.catalog.object(self.bucket, key, stored)

    def _document(self, key: str, asked: dict[str, str]) -> bytes:
        if not self.bucket:
            rows = (
                f"<Name>{escape(name)}</Name><CreationDate>{self._created(name)}</CreationDate>"
                for name in self.catalog.buckets()
            )
            return f"<ListAllMyBucketsResult>{''.join(rows)}</ListAllMyBucketsResult>".encode(errors="replace")
        if key == "admin/v3/info":
            return json.dumps({"deploymentID": self.catalog.drives.id}).encode()
        name, subresource = (asked["bucket"], buckets.QUOTA) if key else (self.bucket, next(iter(asked), "versioning"))
        if name[0] == "." or not any(os.path.isdir(f"{root}/{name}") for root in self.catalog.drives.roots):
            raise Rejected("there is no such bucket", 404, "NoSuchBucket")
        documents = _IMPLIED | self.catalog.settings(name).documents
        if subresource not in documents:
            raise Rejected("it is not set", 404)
        return documents[subresource]

    def _created(self, bucket: str) -> str:
        with suppress(Obstacle):  # reading its settings reports that
            return exact_time(self.catalog.settings(bucket).created_ms)
        return exact_time(0)


class _Download(Download):
    def __init__(self, headers: dict[str, str], chunks: Iterator[bytes]) -> None:
        self.status, self.headers, self._chunks = 200, headers, chunks

    def __iter__(self) -> Iterator[bytes]:
        return self._chunks

    def close(self) -> None:
        pass  # no file stays open between two chunks
