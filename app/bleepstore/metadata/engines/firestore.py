"""The metadata engine for Firestore in native mode, using the REST API.

The engine stores two kinds of Firestore document:

* `<collection>/<scope>/k/<key>` is a key-value entry, with the value in the field `v`. A scope is a group of keys that
  one commit can change atomically.
* `<collection>-marks/<commit token>` records whether a commit was applied, in case the response to the commit is lost.
  The token is the commit's random id. The field `outcome` is "done" or "never", and the field `expires` is a timestamp
  for a TTL policy.

To detect conflicts, a commit checks that a document's update time has not changed since the document was read.

Source: "Method: projects.databases.documents.commit", Firestore REST reference.
"""

from __future__ import annotations

import base64
import secrets
from collections.abc import Iterator, Sequence
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from threading import Lock
from typing import Any, Final, Self

import google.auth
import requests
from google.auth.exceptions import GoogleAuthError
from google.auth.transport.requests import AuthorizedSession
from requests.adapters import HTTPAdapter

from bleepstore.config import Config
from bleepstore.config.kinds import ConfigError
from bleepstore.config.values.gcp_accounts import credentials_in
from bleepstore.domain.errors import KeyTooLongError, SlowDown
from bleepstore.domain.types import Health
from bleepstore.metadata.base import MetadataUnavailable, OutcomeUnknown
from bleepstore.metadata.kv.key_encoding import from_text, to_text
from bleepstore.metadata.kv.keyspace import Batch, Conflict, Entry, Keyspace
from bleepstore.metadata.kv.store import ServerStore
from bleepstore.metadata.threads import THREADS_MAX, in_threads
from bleepstore.runtime.back_off import every, retry

ENDPOINT: Final = "https://firestore.googleapis.com"
SCOPE: Final = "https://www.googleapis.com/auth/datastore"
INLINE_MAX_BYTES: Final = 65_536
KEY_MAX_BYTES: Final = 1_120  # a document name is limited to 1,500 bytes
REPLY_MAX_S: Final = 10
CHECK_MAX_S: Final = 0.8
UNKNOWN_MAX_S: Final = 10.0  # time allowed to determine the outcome of a commit whose response was lost
COMMIT_TOKEN_TTL: Final = timedelta(days=1)


class FirestoreError(Exception):
    """Firestore returned an error. `status` is Firestore's name for it, such as ABORTED."""

    def __init__(self, code: int, status: str, message: str) -> None:
        super().__init__(f"{status or code}: {message}")
        self.code = code
        self.status = status


_FAILURES: Final = (FirestoreError, requests.RequestException, MetadataUnavailable)


class FirestoreKeyspace(Keyspace):
    name = "firestore"
    shared = True
    is_remote = True
    reads_many = True
    value_max_bytes = 900_000

    def __init__(self, collection: str, project: str = "", credentials_file: str = "", endpoint_url: str = "") -> None:
        """Store the connection settings, without connecting yet.

        To use a Firestore emulator, which needs no credentials, pass its URL as `endpoint_url`.
        """
        self._collection = collection
        self._project = project
        self._credentials_file = credentials_file
        self._endpoint = endpoint_url.rstrip("/") or ENDPOINT
        self._is_emulator = bool(endpoint_url)
        self._opened: requests.Session | None = None
        self._opening = Lock()

    def prepare(self) -> None:
        """Raise MetadataUnavailable if the database cannot be reached or is not in native mode."""
        self.get(b"any", b"any")

    def close(self) -> None:
        if self._opened is not None:
            self._opened.close()

    def get(self, scope: bytes, key: bytes) -> Entry | None:
        return self.get_many(scope, [key])[0]

    def get_many(self, scope: bytes, keys: Sequence[bytes]) -> Sequence[Entry | None]:
        names = [self._name(scope, key) for key in keys]
        found = dict(_documents(self._read("batchGet", {"documents": names})))
        return [found.get(name) for name in names]

    def scan(self, scope: bytes, start: bytes, end: bytes, limit: int) -> Sequence[tuple[bytes, Entry]]:
        if limit < 1 or end <= start:
            return []
        conditions = [
            {
                "fieldFilter": {
                    "field": {"fieldPath": "__name__"},
                    "op": op,
                    "value": {"referenceValue": self._name(scope, key)},
                }
            }
            for op, key in (("GREATER_THAN_OR_EQUAL", start), ("LESS_THAN", end))
        ]
        query = {
            "from": [{"collectionId": "k"}],
            "where": {"compositeFilter": {"op": "AND", "filters": conditions}},
            "orderBy": [{"field": {"fieldPath": "__name__"}}],
            "limit": limit,
        }
        parent = f"{self._collection}/{_text(scope)}"
        found = _documents(self._read("runQuery", {"structuredQuery": query}, parent))
        return [(from_text(name.rpartition("/")[2][1:]), entry) for name, entry in found if entry is not None]

    def commit(self, scope: bytes, batch: Batch) -> None:
        if any(len(key) > KEY_MAX_BYTES for key in batch.writes):
            raise KeyTooLongError("With the metadata engine firestore, keys are limited to 1,040 bytes.")
        # A key that is written is checked by a precondition on its write. Any other key is checked by reading it again
        # in a Firestore transaction. Commits that only read the same key do not block each other.
        only_checked = {self._name(scope, key): token for key, token in batch.checks.items() if key not in batch.writes}
        body: dict[str, Any] = {}
        if only_checked:
            body["transaction"] = self._begin_checked(only_checked)
        commit_token = f"{self._root}/{self._collection}-marks/{secrets.token_hex(16)}"
        writes = [self._write(scope, key, batch) for key in batch.writes]
        body["writes"] = [*writes, _commit_token_write(commit_token, "done")]
        try:
            self._call("commit", body)
        except FirestoreError as error:
            if error.status in ("ABORTED", "ALREADY_EXISTS", "FAILED_PRECONDITION", "NOT_FOUND"):
                raise Conflict from None
            if error.status == "RESOURCE_EXHAUSTED":
                raise SlowDown from None
            if error.status in ("INVALID_ARGUMENT", "PERMISSION_DENIED", "UNAUTHENTICATED"):
                raise _unavailable(error) from error
            self._resolve(commit_token, error)
        except requests.RequestException as error:
            self._resolve(commit_token, error)

    def check(self) -> Health:
        try:
            self._call("batchGet", {"documents": [self._name(b"any", b"any")]}, wait_max_s=CHECK_MAX_S)
        except _FAILURES as error:
            return Health(False, _unavailable(error).advice)
        return Health(ok=True)

    # -- commits -------------------------------------------------------------------------------------------------

    def _begin_checked(self, expected: dict[str, int | str | None]) -> str:
        """Begin a transaction, check that the documents are unchanged, and return the transaction's id.

        `expected` maps each document's name to its update time, or to None if it must not exist. Raises: Conflict.
        """
        response = self._read("batchGet", {"documents": list(expected), "newTransaction": {"readWrite": {}}})
        transaction = next(each["transaction"] for each in response if each.get("transaction"))
        found = {name: None if entry is None else entry.token for name, entry in _documents(response)}
        if found != expected:
            with suppress(*_FAILURES):
                self._call("rollback", {"transaction": transaction})  # release its locks, which would block others
            raise Conflict
        return str(transaction)

    def _write(self, scope: bytes, key: bytes, batch: Batch) -> dict[str, Any]:
        name, value = self._name(scope, key), batch.writes[key]
        write: dict[str, Any] = {"delete": name}
        if value is not None:
            # Firestore does not advance the update time if a write changes nothing. The random field `t` makes every
            # write a change, so that conflict checks notice it.
            fields = {"v": {"bytesValue": base64.b64encode(value).decode()}, "t": {"stringValue": secrets.token_hex(8)}}
            write = {"update": {"name": name, "fields": fields}}
        if key in batch.checks:
            token = batch.checks[key]
            write["currentDocument"] = {"exists": False} if token is None else {"updateTime": token}
        return write

    def _resolve(self, commit_token: str, error: Exception) -> None:
        """Determine the outcome of a commit whose response was lost, and return normally if it was applied.

        Raises: Conflict if the commit was not applied and never will be, OutcomeUnknown if the outcome cannot be
        determined in time.
        """

        def outcome() -> str:
            try:
                self._call("commit", {"writes": [_commit_token_write(commit_token, "never")]})
            except FirestoreError as failure:
                if failure.status != "ALREADY_EXISTS":
                    raise
            (response,) = self._call("batchGet", {"documents": [commit_token]})
            return str(response["found"]["fields"]["outcome"]["stringValue"])

        try:
            found = retry(outcome, _FAILURES, every(0.2, for_s=UNKNOWN_MAX_S))
        except _FAILURES:
            raise OutcomeUnknown from error
        if found != "done":
            raise Conflict from None

    # -- requests ------------------------------------------------------------------------------------------------

    @property
    def _root(self) -> str:
        self._session()  # loading the credentials may set `_project`
        return f"projects/{self._project}/databases/(default)/documents"

    def _name(self, scope: bytes, key: bytes) -> str:
        return f"{self._root}/{self._collection}/{_text(scope)}/k/{_text(key)}"

    def _read(self, method: str, body: dict[str, Any], parent: str = "") -> Any:
        """Call a read-only API method, retrying once after a network or server error.

        Raises: MetadataUnavailable, SlowDown.
        """
        for is_last in (False, True):
            try:
                return self._call(method, body, parent)
            except FirestoreError as error:
                if error.status == "RESOURCE_EXHAUSTED":
                    raise SlowDown from None
                if error.status == "ABORTED" and "newTransaction" in body:
                    raise Conflict from None  # another transaction got the locks first
                if is_last or error.code < 500:
                    raise _unavailable(error) from error
            except requests.RequestException as error:
                if is_last:
                    raise _unavailable(error) from error
        raise AssertionError("the last attempt returns or raises")

    def _call(self, method: str, body: dict[str, Any], parent: str = "", wait_max_s: float = REPLY_MAX_S) -> Any:
        """Call a Firestore API method, and return the parsed response.

        Raises: FirestoreError; requests.RequestException; MetadataUnavailable if no credentials can be obtained.
        """
        path = f"{self._root}/{parent}" if parent else self._root
        try:
            response = self._session().post(f"{self._endpoint}/v1/{path}:{method}", json=body, timeout=wait_max_s)
        except GoogleAuthError as error:
            raise _unavailable(error) from error
        parsed = response.json() if response.content else {}
        # Read results are streamed. If a read fails after its first result, the status is 200 and the error comes last.
        failure = (parsed[-1] if parsed and isinstance(parsed, list) else parsed or {}).get("error", {})
        if response.status_code == 200 and not failure:
            return parsed
        code = failure.get("code", response.status_code)
        raise FirestoreError(code, failure.get("status", ""), failure.get("message", response.reason))

    def _session(self) -> requests.Session:
        """Return the authenticated HTTP session, creating it on first use. Raises: ConfigError, MetadataUnavailable."""
        if self._opened is None:
            with self._opening:
                if self._opened is None:
                    try:
                        self._opened = self._new_session()
                    except GoogleAuthError as error:
                        raise _unavailable(error) from error
        return self._opened

    def _new_session(self) -> requests.Session:
        if self._is_emulator:
            session = requests.Session()
            session.headers["Authorization"] = "Bearer owner"  # the emulator's administrator
        else:
            if self._credentials_file:
                credentials = credentials_in(self._credentials_file, SCOPE, "metadata.firestore.credentials_file")
                project = credentials.project_id
            else:
                credentials, project = google.auth.default(scopes=(SCOPE,))
            self._project = self._project or project or ""
            session = AuthorizedSession(credentials)
        for scheme in ("https://", "http://"):
            session.mount(scheme, HTTPAdapter(pool_maxsize=THREADS_MAX + 2))
        return session


def _documents(response: Any) -> Iterator[tuple[str, Entry | None]]:
    """Yield (name, entry) for each document in a response. The entry is None if the document does not exist."""
    for each in response:
        document = each.get("found") or each.get("document")
        if document is not None:
            value = base64.b64decode(document["fields"]["v"].get("bytesValue", ""))
            yield document["name"], Entry(value, document["updateTime"])
        elif "missing" in each:
            yield each["missing"], None


def _commit_token_write(commit_token: str, outcome: str) -> dict[str, Any]:
    expires = (datetime.now(UTC) + COMMIT_TOKEN_TTL).isoformat().replace("+00:00", "Z")
    return {
        "update": {
            "name": commit_token,
            "fields": {"outcome": {"stringValue": outcome}, "expires": {"timestampValue": expires}},
        },
        "currentDocument": {"exists": False},
    }


def _text(key: bytes) -> str:
    """Encode a key as a document id. The prefix "k" avoids ids of the form __x__, which Firestore reserves."""
    return f"k{to_text(key)}"


def _unavailable(error: Exception) -> MetadataUnavailable:
    return error if isinstance(error, MetadataUnavailable) else MetadataUnavailable(f"Firestore: {error}")


@in_threads()
class FirestoreStore(ServerStore):
    backup_advice = "Use the managed exports or the point-in-time recovery of Firestore."

    @classmethod
    def from_config(cls, config: Config) -> Self:
        settings = config.metadata.firestore
        if settings.endpoint_url and not settings.project:
            raise ConfigError("metadata.firestore.project: is needed with endpoint_url")
        keyspace = FirestoreKeyspace(
            settings.collection, settings.project, settings.credentials_file, settings.endpoint_url
        )
        return cls(keyspace, inline_max_bytes=INLINE_MAX_BYTES)
