"""The settings of each storage backend: where it keeps its blobs, and the credentials it uses."""

from __future__ import annotations

import re
from contextlib import suppress
from urllib.parse import urlsplit

from bleepstore.config.kinds import Flag, Integer, Size, Text, secret_setting, setting, without_logins
from bleepstore.config.paths.relative import FilePath
from bleepstore.util.frozen import frozen_dataclass

MEMORY_MAX_BYTES = 1 << 50
SNAPSHOT_EVERY_MAX_S = 86_400

_PREFIX = re.compile(r"[A-Za-z0-9!_.*'()/-]{0,512}", re.ASCII)


def endpoint(text: str) -> str | None:
    """Validate an endpoint URL. Return None if it is empty or a valid http(s) URL, otherwise an error message."""
    with suppress(ValueError):  # its message may quote the login
        parts = urlsplit(text)
        if not text or (parts.scheme in ("http", "https") and parts.hostname and not (parts.query or parts.fragment)):
            # An unescaped slash in a password ends the host, and libraries would quote the password as a bad port.
            if "@" in parts.path and ":" in parts.netloc:
                return "expected a URL in which the special characters of the login and the path are percent-encoded"
            return None
    address, has_query, _ = str(without_logins(text)).partition("?")  # a query may hold a token
    return f"expected a URL such as https://storage.example.com:9000, not {address + (has_query and '?…')!r}"


def prefix(text: str) -> str | None:
    """Validate an object key prefix. Return None if every cloud service accepts it, otherwise an error message."""
    if _PREFIX.fullmatch(text) and not text.startswith("/") and "//" not in text and "../" not in text:
        return None
    return "expected letters, digits and any of !_.*'()-/, with no leading slash and no double slash"


@frozen_dataclass
class Local:
    root_dir: str = setting("./data/objects", FilePath(), "directory for object data")
    direct_writes: bool = setting(
        True,
        Flag(),
        "bypass the page cache when writing; set to false if the disk is slow and objects are read soon after upload",
    )


@frozen_dataclass
class Memory:
    max_size_bytes: int = setting(1 << 30, Size(1, MEMORY_MAX_BYTES), "maximum total size of object data")
    persistence: bool = setting(False, Flag(), "write a snapshot file periodically, and load it at startup")
    snapshot_path: str = setting("./data/memory.snapshot", FilePath(), "path of the snapshot file")
    snapshot_interval_s: int = setting(
        60, Integer(1, SNAPSHOT_EVERY_MAX_S), "seconds between snapshots, if something has changed"
    )


@frozen_dataclass
class SqliteObjects:
    path: str = setting(
        "./data/objects.db", FilePath(), "SQLite file for object data; must not be on a network file system"
    )


@frozen_dataclass
class Aws:
    """Settings of the `aws` backend.

    If no access key and secret are set, boto3 looks for credentials in the environment, a profile, a web identity and
    the instance role.
    """

    bucket: str = setting("", Text(), "bucket for object data")
    prefix: str = setting("", Text(prefix), "prefix for the names of all stored blobs")
    region: str = setting("", Text(), "region of the bucket; empty: taken from the AWS configuration")
    endpoint_url: str = setting("", Text(endpoint), "URL of an S3-compatible service; empty: use AWS")
    use_path_style: bool = setting(
        False, Flag(), "use path-style requests, with the bucket in the path instead of the host name"
    )
    access_key_id: str = setting("", Text(), "access key; empty: boto3's credential chain")
    secret_access_key: str = secret_setting("secret key for access_key_id")


@frozen_dataclass
class Gcp:
    bucket: str = setting("", Text(), "bucket for object data")
    prefix: str = setting("", Text(prefix), "prefix for the names of all stored blobs")
    project: str = setting("", Text(), "Google Cloud project of the bucket; empty: taken from the credentials")
    endpoint_url: str = setting(
        "", Text(endpoint), "URL of a service compatible with Google Cloud Storage; empty: use Google Cloud"
    )
    credentials_file: str = setting(
        "", FilePath(), "JSON key file of a service account; empty: use the default credentials"
    )


@frozen_dataclass
class Azure:
    container: str = setting("", Text(), "container for object data")
    prefix: str = setting("", Text(prefix), "prefix for the names of all stored blobs")
    account: str = setting("", Text(), "storage account name; not needed with a connection string")
    endpoint_url: str = setting("", Text(endpoint), "custom URL of the storage account; empty: the standard Azure URL")
    connection_string: str = secret_setting("connection string with the account key")
    use_managed_identity: bool = setting(
        False, Flag(), "authenticate with the managed identity of the machine or pod instead of a key"
    )
