"""Create the bucket and its initial ("seeded") objects before users start, and remove them when Locust ends."""

from __future__ import annotations

import base64
import hashlib
import logging

from gevent.pool import Pool
from geventhttpclient.client import HTTPClient

from loadtests.scenarios.client import Answer, Pairs, exchange, tls_context
from loadtests.scenarios.ground import PREFIX, Ground

CONNECTIONS = 16
TIMEOUT_S = 60.0
CLEARED_TRIES = 5  # more than one, because a stopped user's last request may still write an object

logger = logging.getLogger(__name__)


class SetupFailed(Exception):
    """The server rejected a setup or cleanup request. The message names the request and the error."""


class Setup:
    """Prepares the bucket for a run, and cleans up afterwards.

    It changes only objects below `PREFIX`, and removes the bucket only if it created the bucket itself.
    """

    def __init__(self, ground: Ground) -> None:
        self._ground = ground
        self._bucket = ground.settings.bucket
        self._made_bucket = self._is_ready = False
        self._http = HTTPClient.from_url(
            ground.settings.endpoint, headers={"Host": ground.presigner.host}, concurrency=CONNECTIONS,
            connection_timeout=TIMEOUT_S, network_timeout=TIMEOUT_S, insecure=True,
            ssl_context_factory=tls_context,
        )  # fmt: skip

    def prepare(self) -> None:
        """Create the bucket and missing objects. Further calls do nothing. Raises: SetupFailed."""
        if self._is_ready:
            return
        if self._send("GET", query=[("list-type", "2"), ("max-keys", "1")], accept=(200, 404)).status == 404:
            region = self._ground.settings.region
            place = f"<LocationConstraint>{region}</LocationConstraint>"
            body = f"<CreateBucketConfiguration>{place}</CreateBucketConfiguration>" if region != "us-east-1" else ""
            self._send("PUT", body=body.encode())
            self._made_bucket = True
        there = self._seeded_keys()
        wanted = map(self._ground.seeded_key, range(self._ground.settings.keys))
        missing = [key for key in wanted if key not in there]
        logger.info("bucket %s: %d objects are there, writing %d", self._bucket, len(there), len(missing))
        for failure in Pool(CONNECTIONS).imap_unordered(self._write, missing):
            if failure is not None:
                raise failure
        self._is_ready = True

    def clear(self) -> None:
        """Remove everything that load tests have left in the bucket. Raises: SetupFailed."""
        for _ in range(CLEARED_TRIES):
            self._delete_objects()
            self._abort_uploads()
            if not self._made_bucket or self._send("DELETE", accept=(204, 404, 409)).status != 409:
                logger.info("bucket %s: what the run wrote is removed", self._bucket)
                return
        raise SetupFailed(f"bucket {self._bucket}: objects appear while it is being emptied")

    def _write(self, key: str) -> SetupFailed | None:
        """Write one object. Return an error instead of raising it, because gevent would print its traceback."""
        try:
            self._send("PUT", key, body=self._ground.body(key, self._ground.settings.object_bytes))
        except SetupFailed as failure:
            return failure
        return None

    def _seeded_keys(self) -> set[str]:
        """Return the existing keys of seeded objects.

        Their prefix contains the seed and the length, so an existing object has the right content.
        """
        keys: set[str] = set()
        after = ""
        while True:
            query = [("list-type", "2"), ("prefix", self._ground.seeded), ("start-after", after)]
            page = self._send("GET", query=query).texts("Key")
            if not page:
                return keys
            keys.update(page)
            after = page[-1]

    def _delete_objects(self) -> None:
        while keys := self._send("GET", query=[("list-type", "2"), ("prefix", PREFIX)]).texts("Key"):
            objects = "".join(f"<Object><Key>{key}</Key></Object>" for key in keys)
            body = f"<Delete><Quiet>true</Quiet>{objects}</Delete>".encode()
            digest = base64.b64encode(hashlib.md5(body).digest()).decode()
            answer = self._send("POST", query=[("delete", "")], headers={"content-md5": digest}, body=body)
            if b"<Error>" in answer.content:
                raise SetupFailed(f"objects could not be deleted: {answer.refusal}")

    def _abort_uploads(self) -> None:
        while True:
            page = self._send("GET", query=[("uploads", ""), ("prefix", PREFIX)])
            uploads = list(zip(page.texts("Key"), page.texts("UploadId"), strict=True))
            if not uploads:
                return
            for key, upload in uploads:
                self._send("DELETE", key, query=[("uploadId", upload)], accept=(204, 404))

    def _send(
        self,
        method: str,
        key: str = "",
        *,
        query: Pairs = (),
        headers: dict[str, str] | None = None,
        body: bytes = b"",
        accept: tuple[int, ...] = (200, 204),
    ) -> Answer:
        path = f"/{self._bucket}/{key}" if key else f"/{self._bucket}"
        target = self._ground.presigner.target(method, path, query, headers or {})
        answer = exchange(self._http, method, target, headers or {}, body)
        if answer.status not in accept:
            raise SetupFailed(f"{method} {path} was answered by {answer.refusal}")
        return answer
