"""Stores blobs as objects in a bucket of AWS S3 or an S3-compatible service.

Uploads carry a Content-MD5 header, because it is the only S3 checksum that even old services verify. Services silently
ignore x-amz-checksum headers that they do not know.

The ETag of each upload is also compared with the MD5. However, the ETag never equals the MD5 on a service that uses
another algorithm for ETags or encrypts with a customer-provided key. A mismatch therefore counts as an error only if
the service has returned a matching ETag before.

The client is the same one that boto3.client would return, but it is created with botocore directly. Leaving out boto3
and trimming botocore's description of the S3 API (model.py) halves the client's memory use.
"""

from __future__ import annotations

import base64
import threading
from collections.abc import Mapping
from typing import Any, Self

import botocore.auth
import botocore.session
from botocore.config import Config as ClientConfig
from botocore.exceptions import BotoCoreError, ClientError

from bleepstore.config import Config
from bleepstore.config.kinds import ConfigError, chosen
from bleepstore.config.sections.client import NO_CERTIFICATE, ClientCertificate
from bleepstore.config.sections.storage import Aws
from bleepstore.storage.aws import errors
from bleepstore.storage.aws.bodies import AwsDownload, Etags, body_of, md5_of, skip_expect_if_small
from bleepstore.storage.aws.credentials import ChainCredentials, chain_credentials
from bleepstore.storage.aws.model import lean_loader
from bleepstore.storage.aws.multipart import AwsUpload, abandoned, abort
from bleepstore.storage.remote.backend import GARBAGE_GRACE_S, RemoteStorage
from bleepstore.storage.remote.part_memory import CAPACITY_BYTES, PartMemory
from bleepstore.storage.remote.retry import CONNECT_TIMEOUT_S, JOIN_TIMEOUT_S, READ_TIMEOUT_S, Kind, Trouble
from bleepstore.storage.remote.upstream import CONNECTIONS_MAX, Download, Entry, Page, Upload, Upstream

ABANDONED_AFTER_S = 7 * 86_400  # applies if no minimum upload rate is configured
# An upload counts as abandoned only if it has been idle for as long as the slowest permitted client needs to send this
# many parts.
SLOWEST_PART_FACTOR = 2


class AwsStorage(RemoteStorage):
    """The `aws` backend, which stores blobs in a bucket of AWS S3 or an S3-compatible service.

    Its method `clean_up` aborts multipart uploads that have received no part for `abandoned_after_s` seconds.
    """

    name = "aws"
    keeps_mark = True

    def __init__(
        self,
        settings: Aws,
        *,
        garbage_grace_s: int = GARBAGE_GRACE_S,
        abandoned_after_s: float = ABANDONED_AFTER_S,
        memory: PartMemory | None = None,
        certificate: ClientCertificate = NO_CERTIFICATE,
    ) -> None:
        """Validate the settings and create the backend, without connecting. Raises: ConfigError."""
        if not settings.bucket:
            raise ConfigError("storage.aws.bucket: the name of the bucket is required")
        if bool(settings.access_key_id) != bool(settings.secret_access_key):
            raise ConfigError("storage.aws: set both access_key_id and secret_access_key, or neither")
        super().__init__(
            lambda: S3Upstream(settings, certificate),
            prefix=settings.prefix,
            garbage_grace_s=garbage_grace_s,
            memory=memory,
        )
        self._bucket = settings.bucket
        self._abandoned_after_s = abandoned_after_s

    @classmethod
    def from_config(cls, config: Config) -> Self:
        """Create the backend from the server's configuration. Raises: ConfigError."""
        grace = config.storage.garbage_grace_s
        rate = config.server.limits.body_min_bytes_per_s
        slowest_s = SLOWEST_PART_FACTOR * CAPACITY_BYTES / rate if rate else ABANDONED_AFTER_S
        return cls(
            config.storage.aws,
            garbage_grace_s=chosen(grace, GARBAGE_GRACE_S),
            abandoned_after_s=max(config.storage.orphan_grace_s, slowest_s),
            certificate=config.client,
        )

    def clean_up(self) -> int:
        """Abort this backend's abandoned multipart uploads, and return how many there were.

        An upload counts as abandoned if it has received no part for `abandoned_after_s`. Such an upload is aborted even
        if its writer is merely slow, in which case the writer's next request fails. Uploads that other programs started
        in the bucket are left alone.
        """
        upstream = self.upstream
        assert isinstance(upstream, S3Upstream), "__init__ connects with S3Upstream"
        client, count = upstream.client, 0
        where = {"Bucket": self._bucket, "Prefix": f"{self.prefix}blobs/"}
        for upload in abandoned(self.calls, client, where, self.is_blob, self._abandoned_after_s):
            self.calls.run("abort", abort, client, upload)
            count += 1
        return count


class S3Upstream(Upstream):
    """Sends requests to one S3 bucket, through a botocore client that all threads share."""

    flights_max = 2

    def __init__(self, settings: Aws, certificate: ClientCertificate) -> None:
        """Create the client without sending any request, even for credentials. Raises: ConfigError."""
        self._settings = settings
        self._client_cert = certificate.paths()
        self._bucket = settings.bucket
        self._etags = Etags()
        self._found = None if settings.access_key_id else chain_credentials(settings.region)
        self.client = self._make_client(READ_TIMEOUT_S)  # a botocore client
        self._join_client: Any = None
        self._lock = threading.Lock()

    def _make_client(self, read_timeout_s: float) -> Any:
        try:
            client = make_client(self._settings, self._found, read_timeout_s, self._client_cert)
        except (BotoCoreError, ValueError) as error:
            raise ConfigError(f"storage.aws: {errors.classify(error) or 'endpoint_url is not a valid URL'}") from None
        client.meta.events.register("after-call.s3", self._replace_refused_credentials)
        return client

    def _client_to_join(self) -> Any:
        """Return the client for completing multipart uploads, whose read timeout is JOIN_TIMEOUT_S.

        A second client is needed because botocore sets timeouts per client, not per request.
        """
        with self._lock:
            if self._join_client is None:
                self._join_client = self._make_client(JOIN_TIMEOUT_S)
            return self._join_client

    def _replace_refused_credentials(self, parsed: Mapping[str, Any], **_: object) -> None:
        if self._found is not None and parsed.get("Error", {}).get("Code") in errors.CREDENTIAL_CODES:
            self._found.replace()

    def classify(self, error: Exception) -> Trouble | None:
        trouble = errors.classify(error)
        if trouble is not None and self._found is not None and trouble.code in errors.CREDENTIAL_CODES:
            return Trouble(Kind.EXPIRED, trouble.code, trouble.advice)
        return trouble

    def put(self, name: str, content: memoryview) -> None:
        md5 = md5_of(content)
        response = self.client.put_object(
            Bucket=self._bucket, Key=name, Body=body_of(content), ContentMD5=base64.b64encode(md5).decode()
        )
        self._etags.compare(response, md5.hex())

    replace = put

    def begin(self, name: str) -> Upload:
        return AwsUpload(self.client, self._client_to_join, {"Bucket": self._bucket, "Key": name}, self._etags)

    def get(self, name: str, start: int, end: int | None) -> Download:
        wanted = {} if end is None and not start else {"Range": f"bytes={start}-{'' if end is None else end - 1}"}
        return AwsDownload(self.client.get_object(Bucket=self._bucket, Key=name, **wanted), start, end)

    def size(self, name: str) -> int:
        try:
            return int(self.client.head_object(Bucket=self._bucket, Key=name)["ContentLength"])
        except ClientError as error:
            trouble = errors.classify(error)
            if trouble is not None and trouble.kind is Kind.MISSING:
                # HeadObject's 404 does not say whether the bucket is missing too. If it is, this raises NoSuchBucket.
                self.client.list_objects_v2(Bucket=self._bucket, MaxKeys=1)
            raise

    def delete(self, name: str) -> None:
        self.client.delete_object(Bucket=self._bucket, Key=name)

    def page(self, prefix: str, cursor: str | None) -> Page:
        at = {} if cursor is None else {"ContinuationToken": cursor}
        response = self.client.list_objects_v2(Bucket=self._bucket, Prefix=prefix, **at)
        entries = [
            Entry(str(each["Key"]), int(each["Size"]), round(each["LastModified"].timestamp() * 1_000))
            for each in response.get("Contents", ())
        ]
        return Page(entries, response["NextContinuationToken"] if response.get("IsTruncated") else None)

    def close(self) -> None:
        for client in filter(None, (self.client, self._join_client)):
            client.close()


def make_client(
    settings: Aws, credentials: ChainCredentials | None, read_timeout_s: float, client_cert: tuple[str, str] | None
) -> Any:
    """Return a botocore S3 client. botocore's retries and checksums are disabled, because the backend has its own.

    If `settings` contains no access key, the client uses `credentials`.
    """
    style = "path" if settings.use_path_style else "virtual" if settings.endpoint_url else "auto"
    options = ClientConfig(
        connect_timeout=CONNECT_TIMEOUT_S,
        read_timeout=read_timeout_s,
        retries={"total_max_attempts": 1, "mode": "standard"},
        max_pool_connections=CONNECTIONS_MAX,
        request_checksum_calculation="when_required",
        response_checksum_validation="when_required",
        tcp_keepalive=True,
        client_cert=client_cert,
        # The Content-MD5 header is signed, so also hashing the body with SHA-256 (as botocore does over plain HTTP)
        # would only cost time on both sides.
        s3={"addressing_style": style, "payload_signing_enabled": False},
    )
    # Force the pure-Python signer. If awscrt is installed, botocore would sign with that, which starts threads and
    # works only for bodies of type `bytes`.
    botocore.auth.AUTH_TYPE_MAPS["s3v4"] = botocore.auth.S3SigV4Auth
    session = botocore.session.Session()
    session.register_component("data_loader", lean_loader())
    if credentials is not None:
        session.register_component("credential_provider", credentials)
    client = session.create_client(
        "s3",
        region_name=settings.region or None,
        endpoint_url=settings.endpoint_url or None,
        aws_access_key_id=settings.access_key_id or None,
        aws_secret_access_key=settings.secret_access_key or None,
        config=options,
    )
    client.meta.events.register("before-send.s3", skip_expect_if_small)
    return client
