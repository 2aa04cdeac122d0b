"""Server access logging: the bucket configuration, the keys of log objects, and the log record format.

The configuration is stored with the bucket as JSON (`dump`, `load`).
Source: "Logging requests with server access logging" and "Amazon S3 server access log format", AWS S3 user guide.
"""

from __future__ import annotations

import enum
import json
import re
import time
from functools import lru_cache
from typing import Final, NamedTuple
from urllib.parse import quote

from bleepstore.domain.acl import Grant, GranteeType, Permission
from bleepstore.domain.config.names import ACCESS_LOG
from bleepstore.domain.names import ACCOUNT_ID
from bleepstore.util.signatures import masked

DOCUMENT: Final = ACCESS_LOG  # key in `Bucket.documents`
ABSENT: Final = "-"

_DAY_MS = 86_400_000
_MONTHS = ("Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec")
# Matches any character that is not printable ASCII, and the quote that would end a quoted field.
_UNPRINTABLE = re.compile("[^ !#-~]")


class KeyFormat(enum.StrEnum):
    """The naming scheme for the objects in which access logs are delivered.

    EVENT_TIME and DELIVERY_TIME both select S3's PartitionedPrefix format, which puts a date in the object key. With
    EVENT_TIME it is the date of the logged requests, and with DELIVERY_TIME the date on which the log is delivered.
    """

    SIMPLE = "SimplePrefix"
    EVENT_TIME = "EventTime"
    DELIVERY_TIME = "DeliveryTime"


class Configuration(NamedTuple):
    """A bucket's logging configuration: where its access logs are delivered, and how they are named.

    If `key_format` is None, the client did not choose a format, and SIMPLE is used.
    """

    target_bucket: str
    target_prefix: str
    grants: tuple[Grant, ...] = ()
    key_format: KeyFormat | None = None


def dump(configuration: Configuration) -> str:
    grants = [[grant.type.value, grant.grantee, grant.permission.value] for grant in configuration.grants]
    return json.dumps([*configuration[:2], grants, configuration.key_format], separators=(",", ":"))


def load(text: str) -> Configuration:
    """Parse the output of `dump`. Raises: ValueError, TypeError."""
    bucket, prefix, grants, key_format = json.loads(text)
    return Configuration(
        bucket,
        prefix,
        tuple(Grant(GranteeType(kind), grantee, Permission(permission)) for kind, grantee, permission in grants),
        None if key_format is None else KeyFormat(key_format),
    )


class Source(NamedTuple):
    """The bucket whose requests are logged. The field `configuration` holds its logging configuration as JSON."""

    bucket: str
    owner_id: str
    region: str
    configuration: str


def object_key(source: Source, configuration: Configuration, event_ms: int, delivery_ms: int, unique: str) -> str:
    """Return the object key under which a batch of log records is stored.

    All records in the batch must have the same `event_day()`. Pass the time of any one of them as `event_ms`.
    """
    key_format = configuration.key_format or KeyFormat.SIMPLE
    if key_format is KeyFormat.SIMPLE:
        return f"{configuration.target_prefix}{_stamp(delivery_ms)}-{unique}"
    moment_ms = delivery_ms if key_format is KeyFormat.DELIVERY_TIME else event_ms - event_ms % _DAY_MS
    day = time.strftime("%Y/%m/%d", time.gmtime(moment_ms // 1_000))
    folder = f"{ACCOUNT_ID}/{source.region}/{source.bucket}/{day}/"
    return f"{configuration.target_prefix}{folder}{_stamp(moment_ms)}-{unique}"


def event_day(configuration: Configuration, event_ms: int) -> int:
    """Return a number that groups access log records: only records with the same number may share a log object.

    If log objects are named by event time, each object may cover only one day, so the number is the day of the event.
    With the other naming schemes, any records may share an object, so the number is always 0.
    """
    return event_ms // _DAY_MS if configuration.key_format is KeyFormat.EVENT_TIME else 0


def _stamp(moment_ms: int) -> str:
    return time.strftime("%Y-%m-%d-%H-%M-%S", time.gmtime(moment_ms // 1_000))


class Record(NamedTuple):
    """One record of an access log. The fields are in the order in which they appear on a log line.

    A field is None if it is unknown or does not apply. The fields hold raw values, which the method `line` formats: it
    URL-encodes `key`, and puts quotes around `request_uri`, `referer` and `user_agent` unless they are None.
    """

    bucket_owner: str
    bucket: str
    time_ms: int
    remote_ip: str | None
    requester: str | None
    request_id: str
    operation: str
    key: str | None = None
    request_uri: str | None = None
    status: int | None = None
    error_code: str | None = None
    bytes_sent: int | None = None
    object_size: int | None = None
    total_ms: int | None = None
    turn_around_ms: int | None = None
    referer: str | None = None
    user_agent: str | None = None
    version_id: str | None = None
    host_id: str | None = None
    signature_version: str | None = None
    cipher_suite: str | None = None
    authentication_type: str | None = None
    host_header: str | None = None
    tls_version: str | None = None
    access_point_arn: str | None = None
    acl_required: str | None = None
    source_region: str | None = None

    def line(self) -> str:
        """Return the record as one line of ASCII, without a newline."""
        fields: list[str | int | None] = [*self]
        fields[_TIME] = f"[{log_time(self.time_ms // 1_000)}]"
        if self.key is not None:
            # AWS encodes the key twice, so a space becomes %2520.
            once = quote(self.key, safe="/", errors="surrogatepass")
            fields[_KEY] = quote(once) if "%" in once else once
        for at in _QUOTED:
            if self[at] is not None:
                fields[at] = f'"{_escaped(str(self[at]))}"'
        for at in _FROM_CLIENT:
            if self[at]:
                fields[at] = _escaped(str(self[at])).replace(" ", "%20")
        return " ".join([ABSENT if value is None or value == "" else masked(str(value)) for value in fields])


_TIME, _KEY = (Record._fields.index(name) for name in ("time_ms", "key"))
_QUOTED = tuple(Record._fields.index(name) for name in ("request_uri", "referer", "user_agent"))
# Unquoted fields that the client controls. A space in them must be escaped, or it would start the next field.
_FROM_CLIENT = tuple(Record._fields.index(name) for name in ("remote_ip", "version_id", "host_header"))


@lru_cache(maxsize=16)
def log_time(moment_s: int) -> str:
    """Format a time like "06/Feb/2019:00:00:38 +0000"."""
    at = time.gmtime(moment_s)
    return (
        f"{at.tm_mday:02d}/{_MONTHS[at.tm_mon - 1]}/{at.tm_year:04d}:"
        f"{at.tm_hour:02d}:{at.tm_min:02d}:{at.tm_sec:02d} +0000"
    )


def _escaped(text: str) -> str:
    """Percent-encode every character in a client-supplied string that could end the field or the line."""
    if not _UNPRINTABLE.search(text):
        return text
    # Header values are decoded as latin-1, one character per byte.
    return _UNPRINTABLE.sub(lambda found: quote(found[0], safe="", encoding="latin-1", errors="replace"), text)
