"""The requests that a training job sends to a BleepStore bucket."""

from __future__ import annotations

import io
import json
import os
import tarfile
from collections.abc import Sequence

import boto3
import urllib3
from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest

CONNECTIONS_MAX = 16  # idle connections that are kept
TIMEOUT_S = 60
# A batch read is a POST, but it changes nothing and is safe to repeat. The retries take about a minute in all.
RETRY = urllib3.Retry(total=7, backoff_factor=0.5, allowed_methods=["POST"], status_forcelist=[500, 502, 503, 504])


class Bucket:
    """A bucket on the server that the AWS_* variables name. Threads may share an instance, but processes may not."""

    def __init__(self, name: str) -> None:
        self.name = name
        self._endpoint = os.environ.get("AWS_ENDPOINT_URL", "http://127.0.0.1:9000").rstrip("/")
        self._region = os.environ.get("AWS_DEFAULT_REGION", "us-east-1")
        session = boto3.Session(
            os.environ.get("AWS_ACCESS_KEY_ID", "bleepstore"),
            os.environ.get("AWS_SECRET_ACCESS_KEY", "bleepstore-secret"),
            os.environ.get("AWS_SESSION_TOKEN"),
            self._region,
        )
        self.s3 = session.client("s3", endpoint_url=self._endpoint)
        self._credentials = session.get_credentials()
        self._http = urllib3.PoolManager(
            maxsize=CONNECTIONS_MAX, timeout=TIMEOUT_S, retries=RETRY, ca_certs=os.environ.get("AWS_CA_BUNDLE")
        )

    def keys(self, prefix: str) -> list[str]:
        """Return the keys below a prefix in order, without folder markers."""
        pages = self.s3.get_paginator("list_objects_v2").paginate(Bucket=self.name, Prefix=prefix)
        return [each["Key"] for page in pages for each in page.get("Contents", ()) if not each["Key"].endswith("/")]

    def read_batch(self, keys: Sequence[str]) -> list[bytes]:
        """Return the contents of up to 10,000 objects in order, with one request.

        Raises: OSError if the server rejects the request, and urllib3's MaxRetryError if it stays unavailable.
        """
        body = json.dumps(list(keys)).encode()
        request = AWSRequest("POST", f"{self._endpoint}/{self.name}?bleepstore-archive=tar", data=body)
        S3SigV4Auth(self._credentials, "s3", self._region).add_auth(request)
        response = self._http.request("POST", request.url, body=body, headers=dict(request.headers))
        if response.status != 200:
            raise OSError(
                f"a batch read failed with status {response.status}: {response.data.decode(errors='replace')}"
            )
        with tarfile.open(fileobj=io.BytesIO(response.data), mode="r:") as archive:
            return [response.data[each.offset_data : each.offset_data + each.size] for each in archive]

    def save(self, key: str, checkpoint: bytes) -> None:
        """Replace a checkpoint, in concurrent parts if it is large. The old one stays until the new one is complete."""
        self.s3.upload_fileobj(io.BytesIO(checkpoint), self.name, key)

    def load(self, key: str) -> bytes | None:
        """Return a checkpoint, or None if there is none."""
        try:
            return self.s3.get_object(Bucket=self.name, Key=key)["Body"].read()
        except self.s3.exceptions.NoSuchKey:
            return None
