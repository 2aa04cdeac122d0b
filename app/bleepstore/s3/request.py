"""What a view takes and returns: plain objects, so that views run in Flask, in tests and on the short way."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, NamedTuple, Self

from bleepstore.core.store import Store
from bleepstore.domain.errors import InternalError, NoSuchKey
from bleepstore.domain.object_lock import Lock
from bleepstore.domain.principals import Principal
from bleepstore.domain.types import Body, Bucket, Lookup, Tags, Version
from bleepstore.s3.outcome import PLAIN, Protocols

if TYPE_CHECKING:
    from bleepstore.s3.parsing.body import RequestPayload
    from bleepstore.s3.routing.rule import Rule


# The parameters of Signature Version 4, in lower case. They are accepted with every method.
SIGNATURE_PARAMETERS = frozenset(
    {
        "x-amz-algorithm",
        "x-amz-credential",
        "x-amz-date",
        "x-amz-expires",
        "x-amz-signedheaders",
        "x-amz-signature",
        "x-amz-security-token",
        "x-amz-content-sha256",
    }
)


# Headers that may make a read return something other than the whole object.
_OF_PART_READS = frozenset({"if-match", "if-none-match", "if-modified-since", "if-unmodified-since", "range"})
# Headers that say where the request ends, or what happens to the connection before and after it.
_OF_FRAMING = frozenset({"connection", "content-length", "expect", "transfer-encoding"})
# How the headers begin that give a new object properties which a policy can test.
DESCRIBING = (
    "x-amz-acl", "x-amz-grant-", "x-amz-object-lock-", "x-amz-server-side-encryption", "x-amz-storage-class",
    "x-amz-tagging", "x-amz-website-redirect-location",
)  # fmt: skip

# With an empty value these set nothing, and neither do the x-amz-grant-* headers.
_OPTIONAL = frozenset({"x-amz-acl", "x-amz-storage-class", "x-amz-tagging"})


class Names(NamedTuple):
    """What the names of a request's headers tell, in lower case and in the order received.

    Clients send the same names again and again with other values, so this is found out once for many requests.
    `by_beginning` is filled by `Headers.beginning_with`.
    """

    names: tuple[str, ...]
    are_unique: bool
    amz_names: tuple[str, ...]
    asks_for_all: bool
    may_frame: bool
    by_beginning: dict[str | tuple[str, ...], tuple[str, ...]]

    @classmethod
    def of(cls, names: Iterable[str]) -> Names:
        lower = tuple([name.lower() for name in names])
        unique = dict.fromkeys(lower)
        amz_names = tuple([name for name in unique if name.startswith("x-amz-")])
        asks_for_all, may_frame = _OF_PART_READS.isdisjoint(unique), not _OF_FRAMING.isdisjoint(unique)
        return cls(lower, len(unique) == len(lower), amz_names, asks_for_all, may_frame, {})


class Headers:
    """Request headers in the order received, with names in lower case and values decoded as latin-1 and stripped.

    `values` maps each name to its value; the values of a repeated name are joined with a comma, as HTTP defines it.
    `get` is `values.get`.
    """

    __slots__ = ("_given", "_names", "get", "values")

    def __init__(self, items: Iterable[tuple[str, str]]) -> None:
        items = tuple(items)
        self._set(Names.of(name for name, _ in items), [value.strip(" \t") for _, value in items])

    @classmethod
    def of(cls, names: Names, values: Sequence[str]) -> Headers:
        """Return the headers with these names, each with the value at the same place. Values are stripped."""
        headers = cls.__new__(cls)
        headers._set(names, values)
        return headers

    def _set(self, names: Names, given: Sequence[str]) -> None:
        self._names, self._given = names, given
        values = dict(zip(names.names, given))  # noqa: B905 - `strict` would double its time
        if not names.are_unique:
            values = {}
            for name, value in self:
                values[name] = f"{values[name]},{value}" if name in values else value
        self.values: Mapping[str, str] = values
        self.get = values.get

    @property
    def amz_names(self) -> tuple[str, ...]:
        """The names that begin with "x-amz-", each once."""
        return self._names.amz_names

    @property
    def asks_for_all(self) -> bool:
        """Whether no header makes a read conditional or partial."""
        return self._names.asks_for_all

    def get_all(self, name: str) -> list[str]:
        value = self.values.get(name)
        if value is None:
            return []
        return [value] if self._names.are_unique else [value for each, value in self if each == name]

    def __contains__(self, name: str) -> bool:
        return name in self.values

    def __iter__(self) -> Iterator[tuple[str, str]]:
        return zip(self._names.names, self._given, strict=True)

    def beginning_with(self, beginnings: str | tuple[str, ...]) -> tuple[str, ...]:
        """Return the names that begin with one of these constants, each once."""
        found = self._names.by_beginning.get(beginnings)
        if found is None:
            found = tuple([name for name in self.values if name.startswith(beginnings)])
            self._names.by_beginning[beginnings] = found
        return found

    def with_prefix(self, prefix: str) -> list[tuple[str, str]]:
        """Return (name without the prefix, value) for each name that begins with this constant, in order."""
        return [(name[len(prefix) :], self.values[name]) for name in self.beginning_with(prefix)]

    def with_values(self, values: Sequence[str]) -> Headers:
        """Return headers with the same names and other values, which must be stripped."""
        return Headers.of(self._names, values)

    def added(self, items: Iterable[tuple[str, str]]) -> Headers:
        """Return a copy that also has those `items` whose names are missing here."""
        return Headers([*self, *((name, value) for name, value in items if name.lower() not in self.values)])

    def without_unset(self) -> Headers:
        """Return the headers without empty ACL, grant, tagging and storage class headers, which count as absent."""
        if "" not in self._given:
            return self
        return Headers(
            (name, value) for name, value in self if value or not (name in _OPTIONAL or name.startswith("x-amz-grant-"))
        )


class Query:
    """Query parameters, decoded once. A parameter without "=" has the value "". If one is repeated, the first counts.

    `is_plain` is true if there are no parameters except those of a signature. `in_headers` are the parameters of a
    presigned URL that stand for x-amz-* headers, as (name, value).
    """

    __slots__ = ("_values", "get", "in_headers", "is_plain")

    def __init__(self, items: Iterable[tuple[str, str]]) -> None:
        values: dict[str, str] = {}
        for name, value in items:
            values.setdefault(name, value)
        self._values = values
        self.get = values.get
        self.is_plain = all(name.lower() in SIGNATURE_PARAMETERS for name in values)
        self.in_headers = () if self.is_plain else tuple(_headers_in(values))

    @classmethod
    def of_signature(cls, algorithm: str, credential: str, date: str, expires: str, signed_headers: str) -> Self:
        """Return the query of a presigned URL without other parameters. Skips the constructor's checks of each name."""
        query = cls.__new__(cls)
        query._values = {
            "X-Amz-Algorithm": algorithm,
            "X-Amz-Credential": credential,
            "X-Amz-Date": date,
            "X-Amz-Expires": expires,
            "X-Amz-SignedHeaders": signed_headers,
        }
        query.get = query._values.get
        query.is_plain, query.in_headers = True, ()
        return query

    def __contains__(self, name: object) -> bool:
        return name in self._values

    def __iter__(self) -> Iterator[str]:
        return iter(self._values)


def _headers_in(values: Mapping[str, str]) -> Iterator[tuple[str, str]]:
    """Yield the x-amz-* parameters that stand for headers, with names in lower case.

    Checksums are left out, because the JavaScript SDK v3 presigns URLs with the CRC of an empty body.
    """
    for name, value in values.items():
        lower = name.lower()
        if (
            lower.startswith("x-amz-")
            and lower not in SIGNATURE_PARAMETERS
            and not lower.startswith(("x-amz-checksum-", "x-amz-sdk-checksum-"))
        ):
            # Headers are decoded as latin-1, one character per byte; the parameter was decoded as UTF-8.
            yield lower, value.encode().decode("latin-1")


class Target(NamedTuple):
    """The request target, parsed once. Signature, access checks and views all read this.

    `raw_path` and `raw_query` are as received, without the host of an absolute form. `bucket` and `key` are decoded,
    and None if the request names none.
    """

    raw_path: str
    raw_query: str
    bucket: str | None
    key: str | None


@dataclass(slots=True)
class S3Request:
    """One authenticated and authorised request. `looked_up` is what the rule needs, or None if it needs nothing."""

    method: str
    target: Target
    query: Query
    headers: Headers
    make_payload: Callable[[], RequestPayload]  # called when `payload` is first read, because most requests have no body
    principal: Principal
    request_id: str
    rule: Rule
    store: Store
    remote_address: str = ""
    is_secure: bool = False
    looked_up: Lookup | None = None
    is_signed: bool = False
    enforces_access: bool = True
    authenticate_form: Callable[[Mapping[str, str]], Principal] | None = None
    protocols: Protocols = PLAIN[1]
    posted: tuple[Principal, str] | None = None  # who signed a form, and the key in it
    late_tags: Tags | None = None  # the object's new tags, set by views that read them from the body or a copy's source
    late_lock: Lock | None = None  # the object's new retention or legal hold, from the body
    described: Headers | None = None  # what policies see instead of `headers`; see `stored_headers`
    tag_changes: Mapping[str, str | None] | None = None  # to the bucket's tags; None as a value removes the tag
    object_bytes: int | None = None  # size of the object that the view has written
    operation: str = ""  # set by views that read in the body what is to be done
    answer_headers: tuple[tuple[str, str], ...] = ()  # for the answer if the request succeeds, besides the view's
    _payload: RequestPayload | None = None

    @property
    def payload(self) -> RequestPayload:
        if self._payload is None:
            self._payload = self.make_payload()
        return self._payload

    @property
    def judged_headers(self) -> Headers:
        """The headers that policies see."""
        return self.described or self.headers

    @property
    def received_bytes(self) -> int:
        """The number of bytes of the body that were received so far, framing included."""
        return 0 if self._payload is None else self._payload.received_bytes

    @property
    def bucket(self) -> Bucket:
        """The bucket that the request names, as the pipeline looked it up."""
        if self.looked_up is None:
            raise InternalError
        return self.looked_up.bucket

    @property
    def key(self) -> str:
        if self.target.key is None:
            raise NoSuchKey
        return self.target.key

    @property
    def version(self) -> Version | None:
        """The version that the key and `versionId` name, which may be a delete marker. Only for rules that need one."""
        return None if self.looked_up is None else self.looked_up.version

    @property
    def version_id(self) -> str | None:
        return self.query.get("versionId")


@dataclass(slots=True)
class S3Response:
    """The answer of a view. `headers` are (name, value) in sending order, with values that latin-1 can encode.

    Set `content_length` if the body is an iterator, and for HEAD if the length of GET's body is known. Otherwise it
    follows from the body.
    """

    status: int = 200
    headers: list[tuple[str, str]] = field(default_factory=list)
    body: Body = b""
    content_length: int | None = None


def xml_response(document: bytes, status: int = 200, headers: Mapping[str, str] | None = None) -> S3Response:
    sent = [("Content-Type", "application/xml"), *(headers or {}).items()]
    return S3Response(status, sent, document, len(document))
