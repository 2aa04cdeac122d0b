"""Validates bucket names and object keys by S3's rules, and generates version, upload and request ids.

Source: "Bucket naming rules" and "Creating object key names", AWS S3 user guide.
"""

from __future__ import annotations

import base64
import hashlib
import os
import random
import re
import time
from collections.abc import Sequence

from bleepstore.domain.config.names import TRASH_SUFFIX
from bleepstore.domain.errors import InvalidArgument, InvalidBucketName, InvalidURI, KeyTooLongError
from bleepstore.domain.types import NULL_VERSION

ACCOUNT_ID = "000000000000"  # the AWS account id of root, and of the users and roles that the store keeps
AUTO_REGION = "auto"  # means the server's region, whatever its name; Bun and clients of Cloudflare R2 use it
KMS_ARN_PREFIX = "arn:aws:kms:"
VAULT_MOUNT = "transit/"  # Vault's default mount; it is optional at the start of a master key name
READER_HEADER = "x-bleepstore-reader"  # has the id of a store that reads its origin (I12)
KEY_MAX_BYTES = 1024
HOST_ID = "bleepstore"  # sent as x-amz-id-2, the header in which AWS identifies the serving host
IDENTIFIER_LENGTH = 32  # the length of a version id or an upload id

# Version ids and upload ids start with a decimal timestamp and end with random characters, so that a listing can resume
# after an entry that has been deleted (specs/listing.md). Ids from older releases are 32 random characters.
VERSION_TIME_DIGITS = 16  # microseconds since 1970
SEED_ID_PREFIX = "0" * VERSION_TIME_DIGITS + "seed"
SEED_MD5_HEADER = "x-amz-meta-bleepstore-seed"  # marks a seed whose version id is "null"
_UPLOAD_TIME_DIGITS = 13  # milliseconds since 1970

_BUCKET_CHARACTERS = re.compile(r"[a-z0-9.-]*")
_IPV4 = re.compile(r"[0-9]+(\.[0-9]+){3}")
_RESERVED_PREFIXES = ("xn--", "sthree-", "amzn-s3-demo-")
_RESERVED_SUFFIXES = ("-s3alias", "--ol-s3", ".mrap", "--x-s3", "--table-s3")

# Replicas keep the ids that other servers gave them: AWS's look like ours, and MinIO's are UUIDs.
_VERSION_ID = re.compile(r"[A-Za-z0-9._]{32}|[0-9a-fA-F]{8}(-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}")

# An error response to HEAD has no body. If the request has this header, the response has it too, with the error's code
# and its percent-encoded message.
ERROR_HEADER = "x-bleepstore-error"


def check_bucket_name(name: str) -> None:
    """Validate the name of a new bucket. Operations on existing buckets skip this check. Raises: InvalidBucketName."""
    rule = broken_new_bucket_rule(name)
    if rule is not None:
        raise InvalidBucketName(f"{InvalidBucketName.default} A bucket's name {rule}.", BucketName=name)


def broken_new_bucket_rule(name: str) -> str | None:
    """Do what `broken_bucket_rule` does, but for a bucket that this server is to create."""
    if name.endswith(TRASH_SUFFIX):
        return f"does not end with {TRASH_SUFFIX}, which is reserved for the trash"
    return broken_bucket_rule(name)


def broken_bucket_rule(name: str) -> str | None:
    """Return a description of the first naming rule that `name` breaks, or None if the name is valid.

    The description completes a sentence that starts with "A bucket's name".
    Source: "General purpose bucket naming rules", AWS S3 user guide.
    """
    if not 3 <= len(name) <= 63:
        return "has 3 to 63 characters"
    if not _BUCKET_CHARACTERS.fullmatch(name):
        return "has lower-case letters, digits, hyphens and dots only"
    if not (name[0].isalnum() and name[-1].isalnum()):
        return "begins and ends with a letter or a digit"
    if ".." in name or ".-" in name or "-." in name:
        return "has a letter or a digit on both sides of a dot"
    if _IPV4.fullmatch(name):
        return "does not look like an IP address"
    if name.startswith(_RESERVED_PREFIXES) or name.endswith(_RESERVED_SUFFIXES):
        reserved = [*_RESERVED_PREFIXES, *_RESERVED_SUFFIXES]
        return f"does not begin or end with a string that AWS reserves ({', '.join(reserved)})"
    return None


def check_account_regional_name(name: str, region: str, owner_id: str = "") -> None:
    """Validate the name of a new bucket in the account-regional namespace. Raises: InvalidBucketName.

    Source: "Account regional namespace naming rules", AWS S3 user guide.
    """
    suffix = f"-{account_id_of(owner_id)}-{region}-an"
    if not name.endswith((suffix, f"-{ACCOUNT_ID}-{region}-an")):
        raise InvalidBucketName(
            f"{InvalidBucketName.default} In the account-regional namespace its name ends with {suffix}.",
            BucketName=name,
        )


def bucket_of_host(host: str, domains: Sequence[str]) -> str | None:
    """Return the bucket that a Host header names in virtual-host style, or None.

    `domains` are in lower case and have no leading dot.
    """
    if not domains:
        return None
    name = host.rsplit(":", 1)[0].lower() if not host.endswith("]") else host.lower()
    for domain in domains:
        if name.endswith("." + domain):
            return name[: -len(domain) - 1]
    return None


def shown(text: str, max_chars: int = 100) -> str:
    """Truncate a client-supplied string for use in an error message, and replace unprintable characters with "?".

    Some unprintable characters are not allowed in XML.
    """
    return "".join(char if char.isprintable() else "?" for char in text[:max_chars])


def capitalised(header: str) -> str:
    """Spell a header as Go and MinIO do: with a capital letter only at the start and after each hyphen."""
    return "-".join(map(str.capitalize, header.split("-")))


def check_key(key: str) -> None:
    """Validate an object key.

    Raises: InvalidArgument if it is empty, InvalidURI if it is not UTF-8, KeyTooLongError if it exceeds 1,024 bytes.
    """
    if not key:
        raise InvalidArgument.about("Key", "", "The key must not be empty.")
    try:
        size_bytes = len(key) if key.isascii() else len(key.encode())
    except UnicodeEncodeError:
        raise InvalidURI from None
    if size_bytes > KEY_MAX_BYTES:
        raise KeyTooLongError(Size=str(size_bytes), MaxSizeAllowed=str(KEY_MAX_BYTES))


def new_version_id(suffix: str = "") -> str:
    """Return a new version id: 32 characters of [A-Za-z0-9._].

    The id needs no escaping and never looks like a command-line option. It is not a secret, because it grants no
    access. It consists of the time and 16 more characters, which are random unless `suffix` supplies them.
    """
    return f"{time.time_ns() // 1_000:016d}{suffix or _text(random.getrandbits(96).to_bytes(12, 'big'))}"


def new_seed_id() -> str:
    """Return a version id whose prefix marks a state file's seed object. Replicas keep the id, and so the mark."""
    return SEED_ID_PREFIX + new_version_id()[len(SEED_ID_PREFIX) :]


def is_seed_id(version_id: str) -> bool:
    return version_id.startswith(SEED_ID_PREFIX)


def is_version_id(text: str) -> bool:
    """Return whether `text` is a well-formed version id.

    A request for an unknown version gets NoSuchVersion if the id is well formed, and InvalidArgument otherwise.
    """
    return text == NULL_VERSION or _VERSION_ID.fullmatch(text) is not None


def has_version_time(version_id: str) -> bool:
    """Return whether a version id starts with a timestamp.

    Only such ids can be compared by age: for a given object, they sort from oldest to newest.
    """
    digits = version_id[:VERSION_TIME_DIGITS]
    return len(version_id) == IDENTIFIER_LENGTH and digits.isascii() and digits.isdigit()


def version_id_after(newest: str | None, version_id: str) -> str:
    """Return `version_id`, adjusted if necessary to sort after `newest`, the id of the object's newest version.

    A new id can sort too early if two writes to the object commit out of order, or if the clock is set back. The
    timestamp at the start of the id is then advanced.
    """
    if newest is None or newest < version_id or not (has_version_time(newest) and has_version_time(version_id)):
        return version_id
    return f"{int(newest[:VERSION_TIME_DIGITS]) + 1:016d}{version_id[VERSION_TIME_DIGITS:]}"


def is_same_version_id(stored: str, version_id: str) -> bool:
    """Return whether two version ids are equal apart from their leading timestamps.

    `version_id` is an id as it was generated, and `stored` is an id from the metadata. The timestamps are ignored
    because `version_id_after` may advance an id's timestamp before the id is stored.
    """
    return stored[VERSION_TIME_DIGITS:] == version_id[VERSION_TIME_DIGITS:] != ""


def new_upload_id(created_ms: int) -> str:
    """Return a new upload id. It uses the same characters as a version id, but cannot be guessed."""
    return f"{created_ms:013d}{_text(os.urandom(15))}"[:IDENTIFIER_LENGTH]


def creation_of_upload(upload_id: str) -> int | None:
    """Return the creation time in milliseconds that an upload id encodes, or None if the id has no timestamp."""
    digits = upload_id[:_UPLOAD_TIME_DIGITS]
    return int(digits) if len(digits) == _UPLOAD_TIME_DIGITS and digits.isascii() and digits.isdigit() else None


def _text(octets: bytes) -> str:
    return base64.b64encode(octets, b"._").decode("ascii")


def new_request_id() -> str:
    """Return a new request id: 16 random upper-case hexadecimal digits. It is not a secret."""
    return f"{random.getrandbits(64):016X}"


def new_op_id() -> str:
    """Return a new operation id, which identifies one metadata write: 32 random hexadecimal digits, not a secret."""
    return f"{random.getrandbits(128):032x}"


def key_name(key_id: str) -> str:
    """Return the name of a master key, given its id.

    If the id has MinIO's form, arn:aws:kms:NAME, the result is NAME. AWS ARNs and other ids are returned unchanged.
    """
    name = key_id.removeprefix(KMS_ARN_PREFIX)
    return name if name and ":" not in name else key_id


def names_key(given: str, stored: str) -> bool:
    """Return whether the master key id that a client sent (`given`) refers to the same key as the id `stored`.

    AWS KMS aliases are not resolved.
    """
    name = key_name(given)
    if stored.startswith("arn:"):
        return name in (stored, stored.rpartition("/")[2])
    return name.removeprefix(VAULT_MOUNT) == stored.removeprefix(VAULT_MOUNT)


def canonical_id(name: str) -> str:
    """Return the canonical id of a user who is defined in the server's configuration.

    The id is 64 hexadecimal digits, derived only from the user's name.
    """
    return hashlib.sha256(b"bleepstore canonical user id\0" + name.encode()).hexdigest()


def account_id_of(owner_id: str) -> str:
    """Return the AWS account id for a canonical id. Each tenant (a user of the configuration) has one of its own.

    Policies store these numbers, so the result for a given canonical id must never change.
    """
    if owner_id in ("", _ROOT_ID):
        return ACCOUNT_ID
    digest = hashlib.sha256(b"bleepstore account id\0" + owner_id.encode()).digest()
    return str(10**11 + int.from_bytes(digest) % (9 * 10**11))


_ROOT_ID = canonical_id("root")


def as_folder(prefix: str) -> str:
    """End a prefix with a slash, unless it is empty. Otherwise "photos" would include "photos-private/"."""
    return prefix if not prefix or prefix.endswith("/") else f"{prefix}/"
