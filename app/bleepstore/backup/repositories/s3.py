"""A backup repository in a bucket of any S3-compatible service. It reuses the client of the `aws` storage backend."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import closing, contextmanager, suppress
from typing import Final, NoReturn

from bleepstore.backup import format as backup_format
from bleepstore.backup.repository import Entry, FileMissing, Repository, RepositoryError
from bleepstore.backup.workers import AT_ONCE
from bleepstore.config.kinds import ConfigError
from bleepstore.config.sections.client import ClientCertificate
from bleepstore.config.sections.storage import Aws
from bleepstore.domain.errors import BlobMissing, S3Error, ServiceUnavailable, SlowDown
from bleepstore.domain.types import BlobRef
from bleepstore.storage.aws.backend import S3Upstream
from bleepstore.storage.aws.multipart import abandoned, abort
from bleepstore.storage.remote.download import RemoteBody
from bleepstore.storage.remote.part_memory import CAPACITY_BYTES, PartMemory
from bleepstore.storage.remote.retry import Calls, Kind, Trouble
from bleepstore.storage.remote.writer import RemoteWriter
from bleepstore.util.logins import masked

PAGES_MAX: Final = 1_000_000
ABANDONED_AFTER_S: Final = 86_400
_ADVICE: Final = "check the repository's bucket, its endpoint URL, and the region and credentials in the AWS_ variables"


class S3Repository(Repository):
    def __init__(self, bucket: str, prefix: str, endpoint_url: str, certificate: ClientCertificate) -> None:
        """Create the client, with credentials from boto3's default chain. Raises: ConfigError."""
        self.url = f"s3://{bucket}/{prefix}".rstrip("/")
        self._prefix = f"{prefix.rstrip('/')}/" if prefix else ""
        self._bucket = bucket
        settings = Aws(bucket=bucket, endpoint_url=endpoint_url, use_path_style=bool(endpoint_url))
        try:
            self._upstream = S3Upstream(settings, certificate)
        except ConfigError as error:
            reason = str(error).removeprefix("storage.aws: ")
            raise ConfigError(f"{self.url} at {masked(endpoint_url) or 'AWS'}: {reason}") from None
        self.location = f"{self.url} at {masked(self._upstream.client.meta.endpoint_url)}"
        self._calls = _Calls("backup", self._upstream.classify)
        # Allow each writer one part to fill plus `flights_max` parts in flight. Writers then never wait for each
        # other's memory, however slow the service is.
        self._memory = PartMemory((1 + S3Upstream.flights_max) * AT_ONCE * CAPACITY_BYTES)

    def put(self, name: str, chunks: Iterable[bytes], size_bytes: int) -> None:
        with self._translating_errors(name):
            ref = BlobRef(name)
            writer = RemoteWriter(self._calls, self._upstream, self._memory, ref, self._prefix + name, size_bytes)
        with writer:
            for chunk in chunks:
                with self._translating_errors(name):
                    writer.write(chunk)
            with self._translating_errors(name):
                writer.commit()

    def get(self, name: str) -> Iterator[bytes]:
        with self._translating_errors(name):
            body = RemoteBody(
                self._calls, lambda start, end: self._upstream.get(self._prefix + name, start, end), 0, None
            )
        return self._chunks(name, body)

    def _chunks(self, name: str, body: RemoteBody) -> Iterator[bytes]:
        with closing(body), self._translating_errors(name):
            while chunk := next(body, b""):
                yield chunk

    def list(self, prefix: str) -> Iterator[Entry]:
        cursor: str | None = None
        for _ in range(PAGES_MAX):
            with self._translating_errors(prefix):
                page = self._calls.run("list", self._upstream.page, self._prefix + prefix, cursor)
            for entry in page.entries:
                yield Entry(entry.name.removeprefix(self._prefix), entry.size_bytes, entry.modified_ms)
            cursor = page.cursor
            if cursor is None:
                return
        raise RepositoryError(f"{self.location}: the listing of {prefix} has no end")

    def delete(self, name: str) -> None:
        with self._translating_errors(name), suppress(BlobMissing):
            self._calls.run("delete", self._upstream.delete, self._prefix + name)

    def sync(self) -> None:
        """Do nothing: a file is durable as soon as the service has confirmed it."""

    def clean_up(self) -> None:
        """Abort the unfinished multipart uploads of backup runs that were killed."""
        client, where = self._upstream.client, {"Bucket": self._bucket, "Prefix": self._prefix}

        def is_ours(key: str) -> bool:
            return backup_format.is_large(key.removeprefix(self._prefix))

        with self._translating_errors("multipart uploads"):
            for upload in abandoned(self._calls, client, where, is_ours, ABANDONED_AFTER_S):
                self._calls.run("abort", abort, client, upload)

    def close(self) -> None:
        self._upstream.close()

    @contextmanager
    def _translating_errors(self, name: str) -> Iterator[None]:
        try:
            yield
        except BlobMissing as error:
            raise FileMissing(f"{name} is missing in {self.location}") from error
        except S3Error as error:
            may_pass = isinstance(error, _TransientError | SlowDown)
            raise RepositoryError(f"{self.location}: {name}: {error.message}", may_pass=may_pass) from error


class _TransientError(ServiceUnavailable):
    """The service is unavailable or throttling requests. A retry may succeed."""


class _Calls(Calls):
    """Makes calls to the S3 service, and raises errors that include the service's own error message.

    Including the message is safe here, because only the operator sees these errors.
    """

    def refuse(self, op: str, trouble: Trouble, attempts: int) -> NoReturn:
        if trouble.kind is Kind.MISSING:
            raise BlobMissing(str(trouble))
        error_type = _TransientError if trouble.kind in (Kind.AWAY, Kind.THROTTLED) else ServiceUnavailable
        # The backend's advice names its own settings, which do not apply to a repository.
        raise error_type(f"{trouble.code}: {_ADVICE}" if "storage.aws." in trouble.advice else str(trouble))
