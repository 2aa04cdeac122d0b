"""Support for testing a store that is already running, named by BLEEPSTORE_ENDPOINT. It may hold production data.

Every request is checked before it leaves this process. A test is skipped if it needs a server that the test suite has
started itself, or if it could harm the store.
"""

from __future__ import annotations

import http.client
import os
import posixpath
import secrets
import ssl
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from typing import Any, NoReturn
from urllib.parse import parse_qs, unquote, urlsplit

import pytest
from botocore.exceptions import BotoCoreError, ClientError

from tests.api.s3 import naming, raw
from tests.support.servers import RunningServer, boto_client

URL, ACCESS_KEY, SECRET_KEY, REGION = (
    f"BLEEPSTORE_{name}" for name in ("ENDPOINT", "ACCESS_KEY", "SECRET_KEY", "REGION")
)
PREFIX = "bleepstore-test-"  # the start of every bucket name, followed by a random part for each run
FIRST_REGION = "us-east-1"

# Marks a test that would pass the checks, but depends on the server's settings or is unsafe on an external store.
own_server_only = pytest.mark.usefixtures("shared_server")


class Unusable(Exception):
    """The tests cannot run against the endpoint. The message says why, and contains no secret."""


class Secret(str):
    """A string whose value is hidden in the reports of failed tests."""

    __slots__ = ()

    def __repr__(self) -> str:
        return "<secret>"


@dataclass
class Endpoint:
    """A stand-in for a `RunningServer`. `created` lists the buckets that this run may have created and not removed."""

    endpoint: str
    access_key: str
    secret_key: Secret
    region: str
    prefix: str = field(default_factory=lambda: f"{PREFIX}{secrets.token_hex(4)}-")
    owner_id: str = ""
    created: set[str] = field(default_factory=set, repr=False)

    @classmethod
    def from_environment(cls) -> Endpoint:
        """Build the endpoint from the environment variables. Raises: Unusable."""
        url = os.environ[URL].removesuffix("/")
        if not _is_origin(url):  # the message omits the URL, which may contain a password
            raise Unusable(f"{URL} must be http://HOST[:PORT] or https://HOST[:PORT], without a user or a path")
        if missing := [name for name in (ACCESS_KEY, SECRET_KEY) if not os.environ.get(name)]:
            raise Unusable(f"{URL} is set, so set {' and '.join(missing)} too, or unset it to test this checkout")
        return cls(url, os.environ[ACCESS_KEY], Secret(os.environ[SECRET_KEY]), os.environ.get(REGION) or FIRST_REGION)

    def __getattr__(self, name: str) -> NoReturn:
        """Skip a test that asks for the server's process, files or port."""
        if name in RunningServer.__dataclass_fields__ or (name[0] != "_" and hasattr(RunningServer, name)):
            pytest.skip("needs a server of its own")
        raise AttributeError(name)

    def client(self, **options: Any) -> Any:
        """Return a boto3 client. It trusts the same certificates as Python's own client: see SSL_CERT_FILE."""
        options = {"region": self.region, "verify": ssl.get_default_verify_paths().cafile, **options}
        client = boto_client(self.endpoint, self.access_key, self.secret_key, **options)
        client.meta.events.register("provide-client-params.s3.CreateBucket", self._add_location)
        return client

    def probe(self) -> None:
        """Check that the keys may list, create and delete buckets, and record their owner. Raises: Unusable."""
        try:
            reply = raw.request(self, "GET", "/")
            if reply.status != 200:
                refusal = f"{reply.status} {reply.code}: {reply.text('Message') if reply.body else ''}"
                raise Unusable(f"{self.endpoint} answers {refusal} Check {ACCESS_KEY}, {SECRET_KEY} and {REGION}.")
            self.owner_id = reply.text("Owner/ID")
            s3, name = self.client(), f"{self.prefix}probe"
            s3.create_bucket(Bucket=name)
            s3.delete_bucket(Bucket=name)
        except ssl.SSLCertVerificationError as error:
            raise Unusable(f"{self.endpoint}: {error.verify_message}. Set SSL_CERT_FILE to the CA's file.") from None
        except (OSError, ValueError, http.client.HTTPException, BotoCoreError) as error:
            raise Unusable(f"cannot reach {self.endpoint}: {error}") from None
        except SyntaxError:
            raise Unusable(f"{self.endpoint} is not an S3 endpoint: its answer is not XML") from None
        except ClientError as error:
            raise Unusable(f"cannot create and delete the bucket {name} at {self.endpoint}: {error}") from None

    @contextmanager
    def guarded(self) -> Iterator[None]:
        """Check every request of Python's HTTP client, which boto3, urllib and raw.py use.

        Prevent servers from starting.
        """
        connection = http.client.HTTPConnection
        put_request, put_header = connection.putrequest, connection.putheader

        def putrequest(this: Any, method: str, url: str, *rest: Any, **options: Any) -> None:
            self.check(method, url)
            put_request(this, method, url, *rest, **options)

        def putheader(this: Any, header: Any, *values: Any) -> None:
            if "x-amz-bucket-object-lock-enabled" in str(header).lower():
                _skip_locks()
            put_header(this, header, *values)

        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(connection, "putrequest", putrequest)
            patch.setattr(connection, "putheader", putheader)
            patch.setattr(RunningServer, "start", lambda *_, **__: pytest.skip("needs a server of its own"))
            patch.setattr(naming, "run_prefix", self.prefix)
            yield

    def check(self, method: str, url: str) -> None:
        """Skip the test unless the request lists the buckets, or is for a bucket of this run and enables no lock."""
        parts = urlsplit(f"//host{url}" if url.startswith("/") else url)
        if (method, parts.path) == ("GET", "/"):
            return
        path = unquote(parts.path)
        bucket, _, key = path[1:].partition("/")
        # A proxy may resolve ".." in a key, which would lead to another bucket.
        if not bucket.startswith(self.prefix) or posixpath.normpath(path).split("/")[1] != bucket:
            pytest.skip("names a bucket that does not belong to this run")
        if method == "PUT" and not key:
            if "object-lock" in parse_qs(parts.query, keep_blank_values=True):
                _skip_locks()
            self.created.add(bucket)

    def remove(self, s3: Any, buckets: Iterable[str]) -> list[str]:
        """Delete buckets of this run with their contents. Return a message for each one that is left."""
        left = []
        for name in sorted(buckets):
            try:
                _remove(s3, name)
                self.created.discard(name)
            except (ClientError, BotoCoreError) as error:
                left.append(f"{name}: {error}")
        return left

    def _add_location(self, params: dict[str, Any], **_: Any) -> None:
        if self.region != FIRST_REGION:
            given = params.get("CreateBucketConfiguration", {})
            params["CreateBucketConfiguration"] = {"LocationConstraint": self.region, **given}


def _is_origin(url: str) -> bool:
    try:
        parts = urlsplit(url)
        has_address = bool(parts.hostname) and parts.port != 0 and "@" not in url
    except ValueError:
        return False
    return has_address and url in (f"http://{parts.netloc}", f"https://{parts.netloc}")


def _skip_locks() -> NoReturn:
    pytest.skip("enables object lock, which could keep its bucket from being removed")


def _remove(s3: Any, name: str) -> None:
    try:
        s3.delete_bucket(Bucket=name)
        return
    except ClientError as error:
        if error.response["Error"]["Code"] in ("NoSuchBucket", "InvalidBucketName"):
            return
    # Another store may lack any of these features. If something remains, the last call reports it.
    with suppress(ClientError):
        s3.delete_bucket_policy(Bucket=name)
    with suppress(ClientError):
        for each in _listed(s3, name, "list_multipart_uploads", "Uploads"):
            s3.abort_multipart_upload(Bucket=name, Key=each["Key"], UploadId=each["UploadId"])
    with suppress(ClientError):
        for each in _listed(s3, name, "list_object_versions", "Versions", "DeleteMarkers"):
            s3.delete_object(Bucket=name, Key=each["Key"], VersionId=each["VersionId"])
    for each in _listed(s3, name, "list_objects", "Contents"):
        s3.delete_object(Bucket=name, Key=each["Key"])
    s3.delete_bucket(Bucket=name)


def _listed(s3: Any, bucket: str, operation: str, *kinds: str) -> list[dict[str, Any]]:
    pages = s3.get_paginator(operation).paginate(Bucket=bucket)
    return [each for page in pages for kind in kinds for each in page.get(kind, ())]
