"""The request objects that views receive and the response objects that they return.

These are plain Python objects, so a view can also run without Flask or a server.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, NamedTuple, Self

from bleepstore.core.store import Store
from bleepstore.domain.errors import InternalError, NoSuchKey
from bleepstore.domain.names import READER_HEADER
from bleepstore.domain.object_lock import Lock
from bleepstore.domain.payload import CountedPayload
from bleepstore.domain.principals import Principal
from bleepstore.domain.types import Body, Bucket, Lookup, Tags, Version
from bleepstore.s3.outcome import INTERNAL, PLAIN, Protocols

if TYPE_CHECKING:
    from bleepstore.s3.routing.rule import Rule


# The query parameters of Signature Version 4, in lower case. Every method accepts them.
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


# Headers that make a read conditional or partial.
_CONDITION_AND_RANGE_HEADERS = frozenset(
    {"if-match", "if-none-match", "if-modified-since", "if-unmodified-since", "range"}
)
# Headers that affect message framing or connection handling.
_FRAMING_HEADERS = frozenset({"connection", "content-length", "expect", "transfer-encoding"})
# Prefixes of the headers that set a new object's properties and that a policy can test.
OBJECT_PROPERTY_PREFIXES = (
    "x-amz-acl", "x-amz-grant-", "x-amz-object-lock-", "x-amz-server-side-encryption", "x-amz-storage-class",
    "x-amz-tagging", "x-amz-website-redirect-location",
)  # fmt: skip

# These headers, like x-amz-grant-*, count as absent if their value is empty.
_OPTIONAL = frozenset({"x-amz-acl", "x-amz-storage-class", "x-amz-tagging"})
MINIO_HEADERS = ("x-minio-", "x-amz-rdma-token")  # the prefixes of the headers that s3/minio_headers.py checks
WRITE_OFFSET = "x-amz-write-offset-bytes"
# The pipeline looks for these headers only if `Headers.is_ordinary` is false.
_RARE = ("origin", "x-amz-grant-", READER_HEADER, WRITE_OFFSET, *MINIO_HEADERS, *_OPTIONAL)


class HeaderNames(NamedTuple):
    """A request's header names, in lower case and in the order received.

    Clients send the same names repeatedly with different values, so many requests share one instance. The instance also
    stores results that depend only on the names, such as whether they are unique. The field `by_beginning` caches the
    results of `Headers.beginning_with`.
    """

    names: tuple[str, ...]
    are_unique: bool
    is_ordinary: bool
    asks_for_all: bool
    may_frame: bool
    by_beginning: dict[str | tuple[str, ...], tuple[str, ...]]

    @classmethod
    def of(cls, names: Iterable[str]) -> HeaderNames:
        lower = tuple([name.lower() for name in names])
        unique = dict.fromkeys(lower)
        is_ordinary = not any(name.startswith(_RARE) for name in unique)
        asks_for_all, may_frame = (
            _CONDITION_AND_RANGE_HEADERS.isdisjoint(unique),
            not _FRAMING_HEADERS.isdisjoint(unique),
        )
        return cls(lower, len(unique) == len(lower), is_ordinary, asks_for_all, may_frame, {})


class Headers:
    """Request headers in the order received. Names are in lower case, and values are decoded as latin-1 and stripped.

    The attribute `values` maps each name to its value. If a name is repeated, its values are joined with commas, as
    HTTP specifies. The attribute `get` is a shortcut for `values.get`.

    `asks_for_all` is true if there is no Range header and no conditional header. `is_ordinary` is true if there is none
    of the rare headers that the pipeline itself acts on.
    """

    __slots__ = ("_given", "_names", "asks_for_all", "get", "is_ordinary", "values")

    def __init__(self, items: Iterable[tuple[str, str]]) -> None:
        items = tuple(items)
        self._set(HeaderNames.of(name for name, _ in items), [value.strip(" \t") for _, value in items])

    @classmethod
    def of(cls, names: HeaderNames, values: Sequence[str]) -> Headers:
        """Build headers from `names` and a parallel sequence of values, which must already be stripped."""
        headers = cls.__new__(cls)
        headers._set(names, values)
        return headers

    def _set(self, names: HeaderNames, given: Sequence[str]) -> None:
        self._names, self._given = names, given
        values = dict(zip(names.names, given))  # noqa: B905 - `strict` would double its time
        if not names.are_unique:
            values = {}
            for name, value in self:
                values[name] = f"{values[name]},{value}" if name in values else value
        self.values: Mapping[str, str] = values
        self.get = values.get
        self.asks_for_all, self.is_ordinary = names.asks_for_all, names.is_ordinary

    def get_all(self, name: str) -> list[str]:
        value = self.values.get(name)
        if value is None:
            return []
        return [value] if self._names.are_unique else [value for each, value in self if each == name]

    def __contains__(self, name: str) -> bool:
        return name in self.values

    def __iter__(self) -> Iterator[tuple[str, str]]:
        return zip(self._names.names, self._given, strict=True)

    def beginning_with(self, prefixes: str | tuple[str, ...]) -> tuple[str, ...]:
        """Return the distinct header names that begin with any of `prefixes`.

        Results are cached for each value of `prefixes`, so pass only constants.
        """
        found = self._names.by_beginning.get(prefixes)
        if found is None:
            found = tuple([name for name in self.values if name.startswith(prefixes)])
            self._names.by_beginning[prefixes] = found
        return found

    def with_prefix(self, prefix: str) -> list[tuple[str, str]]:
        """Return the headers whose names begin with `prefix`, in order, as (name without the prefix, value) pairs.

        Pass only a constant as `prefix`, because the matching names are cached for each prefix.
        """
        return [(name[len(prefix) :], self.values[name]) for name in self.beginning_with(prefix)]

    def with_values(self, values: Sequence[str]) -> Headers:
        """Return headers with the same names but new values. `values` must have one item per header, in the same order.

        The caller must already have stripped the surrounding whitespace from the new values.
        """
        return Headers.of(self._names, values)

    def added(self, items: Iterable[tuple[str, str]]) -> Headers:
        """Return a copy with `items` appended, skipping any name that is already present."""
        return Headers([*self, *((name, value) for name, value in items if name.lower() not in self.values)])

    def without_unset(self) -> Headers:
        """Return a copy without any ACL, grant, tagging or storage class header whose value is empty.

        An empty value in one of these headers is treated as if the header had not been sent.
        """
        if "" not in self._given:
            return self
        return Headers(
            (name, value) for name, value in self if value or not (name in _OPTIONAL or name.startswith("x-amz-grant-"))
        )


class Query:
    """The decoded query parameters of a request.

    A parameter without "=" has the value "". If a parameter is repeated, its first value is used.

    The attribute `is_plain` is true if the query is empty or has only signature parameters.

    A presigned URL can carry x-amz-* headers as query parameters. The attribute `in_headers` holds these headers as
    (name, value) pairs.
    """

    __slots__ = ("_values", "get", "in_headers", "is_plain")

    def __init__(self, items: Iterable[tuple[str, str]]) -> None:
        values: dict[str, str] = {}
        for name, value in items:
            values.setdefault(name, value)
        self._values = values
        self.get = values.get
        has_amz = "x-amz-" in "&".join(values).lower()
        self.is_plain = all(name.lower() in SIGNATURE_PARAMETERS for name in values) if has_amz else not values
        self.in_headers = tuple(_headers_in(values)) if has_amz and not self.is_plain else ()

    @classmethod
    def of_signature(cls, algorithm: str, credential: str, date: str, expires: str, signed_headers: str) -> Self:
        """Build the `Query` of a presigned URL that has only signature parameters.

        This is faster than the constructor, which would check each parameter to see if it belongs to the signature.
        """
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
    """Yield the x-amz-* headers that a presigned URL carries as query parameters, with lower-case names.

    Checksum parameters are skipped, because the JavaScript SDK v3 puts the CRC of an empty body in presigned URLs. That
    CRC would not match the data that is later uploaded to the URL.
    """
    for name, value in values.items():
        lower = name.lower()
        if (
            lower.startswith("x-amz-")
            and lower not in SIGNATURE_PARAMETERS
            and not lower.startswith(("x-amz-checksum-", "x-amz-sdk-checksum-"))
        ):
            # Convert the UTF-8 parameter to the form of a header value: latin-1, one character per byte.
            yield lower, value.encode().decode("latin-1")


class Target(NamedTuple):
    """The parsed request target, shared by signature verification, access checks and views.

    `raw_path` and `raw_query` are as received, except that the host of an absolute URL is removed. `bucket` and `key`
    are decoded, or None if the request does not name them.
    """

    raw_path: str
    raw_query: str
    bucket: str | None
    key: str | None


@dataclass(slots=True)
class S3Request:
    """An authenticated and authorised request, as passed to a view.

    The bucket and the object version are read from the metadata before the view runs, and stored in `looked_up`. The
    operation's routing rule (`rule.needs`) specifies which of them are read.
    """

    method: str
    target: Target
    query: Query
    headers: Headers
    make_payload: Callable[[], CountedPayload]  # called on first use of `payload`: most requests have no body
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
    posted: tuple[Principal, str] | None = None  # for PostObject: the form's signer and its object key
    late_tags: Tags | None = None  # the object's new tags, once a view has read them from the body or copy source
    late_lock: Lock | None = None  # the object's new retention or legal hold, once read from the body
    late_fields: tuple[str, ...] | None = None  # the optional fields of a new inventory, once read from the body
    described: Headers | None = None  # if set, policies test these instead of `headers` (see `stored_headers`)
    tag_changes: Mapping[str, str | None] | None = None  # changes to the bucket's tags; a value of None removes a tag
    object_bytes: int | None = None  # size of the object that the view has written
    operation: str = ""  # set by views that learn the operation from the body
    response_headers: tuple[tuple[str, str], ...] = ()  # extra headers for a successful response
    is_replica: bool = False  # set by views for a write that another server replicates to this one
    on_authorised: Callable[[S3Request], None] | None = None  # for PostObject, whose view authorises; see `Incoming`
    _payload: CountedPayload | None = None
    is_prefix_trimmed: bool = False  # `query` lacks the leading slash that the client sent; see slashes.py

    @property
    def operation_name(self) -> str:
        return self.operation or self.rule.operation

    @property
    def requester(self) -> str:
        """The name of the caller, or of a form's signer. It is empty for an anonymous caller."""
        return (self.principal if self.posted is None else self.posted[0]).name

    @property
    def is_internal(self) -> bool:
        """Whether the server has sent this request for work of its own, such as a batch job."""
        return self.protocols is INTERNAL

    @property
    def via(self) -> str:
        return self.protocols.via

    @property
    def user_agent(self) -> str:
        return self.headers.get("user-agent") or ""

    @property
    def is_from_minio_java(self) -> bool:
        """Whether the client is minio-java, which cannot read some responses if they have an element it does not know."""
        return "minio-java/" in self.user_agent

    @property
    def payload(self) -> CountedPayload:
        if self._payload is None:
            self._payload = self.make_payload()
        return self._payload

    @property
    def policy_headers(self) -> Headers:
        """The headers that policy conditions are evaluated against.

        These are the request's own headers, unless the field `described` is set to override them. For example, a rename
        is authorised as a copy, so it sets `described` to the headers that a copy request would have.
        """
        return self.described or self.headers

    @property
    def received_bytes(self) -> int:
        """The number of body bytes received so far, including framing."""
        return 0 if self._payload is None else self._payload.received_bytes

    @property
    def bucket(self) -> Bucket:
        """The bucket that the request names, which was read from the metadata before the view was called."""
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
        """The object version that the request addresses, which may be a delete marker.

        None if the version does not exist. The version is read before the view runs, but only if the operation's
        routing rule asks for it (`rule.needs`). For other operations, this is always None.
        """
        return None if self.looked_up is None else self.looked_up.version

    @property
    def version_id(self) -> str | None:
        return self.query.get("versionId")


@dataclass(slots=True)
class S3Response:
    """A view's response. `headers` are (name, value) pairs in sending order, and values must be encodable as latin-1.

    `content_length` is normally derived from the body. A view must set it in two cases: if the body is an iterator, and
    in a response to HEAD if the length that GET would return is known.

    `header_lines` holds further headers that are already serialised, each with its line end. They come first.
    """

    status: int = 200
    headers: list[tuple[str, str]] = field(default_factory=list)
    body: Body = b""
    content_length: int | None = None
    header_lines: str = ""
    request_id: str = ""  # set by the pipeline, and sent after `headers`

    def all_headers(self) -> list[tuple[str, str]]:
        """Return a new list with the headers in `header_lines` and `headers`."""
        pairs = [line.partition(": ")[::2] for line in self.header_lines.split("\r\n")[:-1]]
        return pairs + self.headers


def xml_response(document: bytes, status: int = 200, headers: Mapping[str, str] | None = None) -> S3Response:
    sent = [("Content-Type", "application/xml")]
    if headers:
        sent += headers.items()
    return S3Response(status, sent, document, len(document))
