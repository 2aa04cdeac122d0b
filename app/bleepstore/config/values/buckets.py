"""Parses `server.default_buckets`, the buckets that the server creates at startup if they are missing.

Example: "photos,logs:versioned,site:download".
"""

from __future__ import annotations

from bleepstore.config.kinds import TextList, shown
from bleepstore.domain.names import broken_new_bucket_rule
from bleepstore.util.frozen import frozen_dataclass

DEFAULT_BUCKETS_MAX = 1_000
VERSIONED, LOCKED, PRIVATE = "versioned", "locked", "none"
_SYNONYMS = {"private": PRIVATE}  # `mc anonymous set` accepts both
# Options that grant anonymous access through a bucket policy.
PUBLIC = ("public", "download", "upload")


@frozen_dataclass
class DefaultBucket:
    name: str
    is_versioned: bool = False
    access: str = ""  # one of PUBLIC, or "" if only the owner has access
    is_locked: bool = False  # Object Lock, which implies versioning

    def __str__(self) -> str:
        """Return the bucket in configuration syntax, such as "logs:versioned"."""
        return ":".join(
            filter(
                None, (self.name, VERSIONED if self.is_versioned else "", LOCKED if self.is_locked else "", self.access)
            )
        )


@frozen_dataclass
class DefaultBuckets:
    """Parses a comma-separated string or YAML list of bucket names.

    Each name may be followed by flags, as in "site:versioned:download".
    """

    def parse(self, value: object) -> tuple[DefaultBucket, ...]:
        texts = TextList().parse(value)
        if len(texts) > DEFAULT_BUCKETS_MAX:
            raise ValueError(f"expected at most {DEFAULT_BUCKETS_MAX} buckets")
        buckets = tuple(_bucket(text) for text in texts)
        names = [bucket.name for bucket in buckets]
        twice = next((name for name in names if names.count(name) > 1), None)
        if twice is not None:
            raise ValueError(f"{twice} is given twice")
        return buckets


def _bucket(text: str) -> DefaultBucket:
    name, *options = text.split(":")
    options = [_SYNONYMS.get(option, option) for option in options]
    rule = broken_new_bucket_rule(name)
    if rule is not None:
        raise ValueError(f"expected names that S3 allows for buckets{shown(name)}; a name {rule}")
    for option in options:
        if option not in (VERSIONED, LOCKED, PRIVATE, *PUBLIC):
            raise ValueError(f"{name}: expected {VERSIONED}, {LOCKED}, {PRIVATE}, {', '.join(PUBLIC)}{shown(option)}")
    given = [option for option in options if option not in (VERSIONED, LOCKED)]
    if len(given) > 1:
        raise ValueError(f"{name}: {given[0]} and {given[1]} cannot be combined")
    access = given[0] if given and given[0] != PRIVATE else ""
    return DefaultBucket(name, VERSIONED in options, access, LOCKED in options)
