"""Parses `storage.origins`: existing buckets and directories that the server serves (docs/tasks/origins.md)."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from dataclasses import replace
from fnmatch import fnmatchcase
from typing import Any, Final

from bleepstore.config.kinds import Choice, Flag, Kind, Text, TextList, fill, shown, walk
from bleepstore.config.paths.relative import FilePath
from bleepstore.config.sections.storage import Aws, Azure, Gcp
from bleepstore.config.values.named_entries import check_sections, named_entries, values_of
from bleepstore.domain.names import broken_new_bucket_rule
from bleepstore.util.frozen import frozen_dataclass

SETTING: Final = "storage.origins"
GATEWAY: Final = "gateway"  # the name of the origin that --gateway adds
ORIGINS_MAX: Final = 1_000
PATTERNS_MAX: Final = 100
PATTERN_MAX_CHARS: Final = 256
SERVICES: Final = ("aws", "gcp", "azure")

_NAME: Final = r"[a-z0-9][a-z0-9.-]{0,62}"
_REQUIRED: Final = {"directory": "path", "aws": "aws.bucket", "gcp": "gcp.bucket", "azure": "azure.container"}
_CREDENTIALS: Final = (
    "aws.access_key_id", "gcp.credentials_file", "azure.connection_string", "azure.use_managed_identity",
)  # fmt: skip


@frozen_dataclass
class Origin:
    """One entry of `storage.origins`."""

    name: str
    backend: str  # "directory", "aws", "gcp" or "azure"
    path: str = ""  # absolute
    aws: Aws = Aws()
    gcp: Gcp = Gcp()
    azure: Azure = Azure()
    anonymous: bool = False  # the bucket is public, so requests carry no credentials
    verify_etags: bool = True  # an ETag in the form of an MD5 is one, unless the object's encryption rules that out
    attach_as: str = ""  # a bucket that the server attaches at its start
    tags: bool = True  # the service is asked for each object's tags
    exclude: tuple[str, ...] = ()  # patterns of the names that are not served
    include_backups: bool = False  # this product's backup repositories and exports are served too
    writable: bool = False  # clients' writes go through to it
    gateway: bool = False  # each folder at its top is a bucket; unless the settings say otherwise, a writable one

    def __repr__(self) -> str:
        """Describe the origin for logs, without the sections that may contain secrets."""
        return f"Origin(name={self.name!r}, backend={self.backend!r})"


class Origins:
    """Parses a mapping or a JSON string. `checks/origins.py` then makes the paths absolute."""

    def parse(self, value: object) -> tuple[Origin, ...]:
        entries = named_entries(value, "origins", ORIGINS_MAX, '{"nas": {"backend": "directory", "path": "…"}}')
        return tuple(_origin(name, entry) for name, entry in entries.items())


class Patterns:
    def parse(self, value: object) -> tuple[str, ...]:
        found = TextList(Text(_pattern)).parse([] if value is None else value)
        if len(found) > PATTERNS_MAX:
            raise ValueError(f"expected at most {PATTERNS_MAX} patterns")
        return found


def from_flag(text: str) -> Origin:
    """Parse the BUCKET=DIRECTORY of `--origin`. Raises: ValueError."""
    bucket, _, directory = text.partition("=")
    if "://" in text:
        raise ValueError("expected BUCKET=DIRECTORY; a bucket of another service goes into storage.origins")
    if not (bucket and (path := FilePath().parse(directory))):
        raise ValueError(f"expected BUCKET=DIRECTORY, such as photos=/mnt/photos{shown(text)}")
    return Origin(Text(_bucket_name).parse(bucket), "directory", path, attach_as=bucket)


def from_gateway_flag(text: str) -> Origin:
    """Parse the DIRECTORY of `--gateway`. Raises: ValueError."""
    if "://" in text or not (path := FilePath().parse(text)):
        raise ValueError(
            "expected a directory; a bucket of another service goes into storage.origins, with `gateway: true`"
        )
    return Origin(GATEWAY, "directory", path, writable=True, gateway=True)


def folder_of(gateway: Origin, folder: str) -> Origin:
    """Return the origin of a gateway's bucket. A pattern applies from the root's top, and again from the folder's."""
    patterns = (*gateway.exclude, *(rest for each in gateway.exclude for rest in _below(folder, each)))
    origin = replace(gateway, name=f"{gateway.name}/{folder}", gateway=False, exclude=tuple(dict.fromkeys(patterns)))
    if origin.path:
        return replace(origin, path=os.path.join(origin.path, folder))
    return fill(origin, {f"{origin.backend}.prefix": f"{getattr(origin, origin.backend).prefix}{folder}/"})


def _below(folder: str, pattern: str) -> Iterator[str]:
    """Yield what remains of a pattern for the root, for each way in which its beginning can match a folder."""
    name = pattern.rstrip("/").removeprefix("./").lstrip("/")
    pieces, beginning = re.split(r"(\*\*/?|/)", name), ""
    for index, piece in enumerate(pieces):
        rest = "".join(pieces[index:]).removeprefix("/") + "/" * pattern.endswith("/")
        # Only the separators, at the odd places, can match the slash after the folder.
        if index % 2 and fnmatchcase(folder, beginning if piece == "/" else f"{beginning}*"):
            yield f"/{rest}"
        beginning += "" if piece == "**/" else piece
    if fnmatchcase(folder, beginning):
        yield "/*"


def _origin(name: str, entry: object) -> Origin:
    if not re.fullmatch(_NAME, name):
        raise ValueError(
            f"{name!r} is not a valid origin name: expected up to 63 lower-case letters, digits, dots and hyphens, "
            "beginning with a letter or digit"
        )
    blank = Origin(name, "")
    kinds: dict[str, Kind[Any]] = {each.path: each.kind for each in walk(blank)}
    kinds |= {f"{each}.prefix": Text() for each in SERVICES}  # somebody else has chosen the keys
    kinds |= {"backend": Choice(tuple(_REQUIRED)), "path": FilePath(), "attach_as": Text(_bucket_name)}
    kinds |= dict.fromkeys(("anonymous", "verify_etags", "tags", "include_backups", "writable", "gateway"), Flag())
    values = values_of(name, entry, kinds | {"exclude": Patterns()})
    check_sections(name, values)
    values.setdefault("writable", values.get("gateway", False))
    _check_values(name, values)
    return fill(blank, values | {key: url.rstrip("/") for key, url in values.items() if key.endswith("_url")})


def _bucket_name(text: str) -> str | None:
    rule = broken_new_bucket_rule(text) if text else None
    return rule and f"expected a name that S3 allows for buckets{shown(text)}; a name {rule}"


def _pattern(text: str) -> str | None:
    """Refuse what would silently match nothing, or everything."""
    if re.search(r"[][{}\\]|^!|//|(^|/)\.\.(/|$)", text) or text in ("/", ".", "./") or len(text) > PATTERN_MAX_CHARS:
        return (
            f"expected a name or a path below the origin, with up to {PATTERN_MAX_CHARS} characters{shown(text)}; only "
            "*, ** and ? are special, and ? can stand for a bracket, a brace or a backslash"
        )
    return None


def _check_values(name: str, values: dict[str, Any]) -> None:
    backend, given = values["backend"], {key for key, value in values.items() if value}
    if _REQUIRED[backend] not in given:
        raise ValueError(f"{name}.{_REQUIRED[backend]} is missing")
    if (foreign := "path" if backend in SERVICES else "anonymous") in given:
        raise ValueError(f"{name}.{foreign}: this key does not apply, because its backend is {backend}")
    if backend == "azure" and not given & {"azure.account", "azure.endpoint_url", "azure.connection_string"}:
        raise ValueError(f"{name}.azure: give account, endpoint_url or connection_string")
    if ("aws.access_key_id" in given) != ("aws.secret_access_key" in given):
        raise ValueError(f"{name}.aws: give both access_key_id and secret_access_key, or neither")
    if "anonymous" in given and (credentials := given.intersection(_CREDENTIALS)):
        raise ValueError(f"{name}: anonymous and {min(credentials)} cannot be combined")
    if {"gateway", "attach_as"} <= given:
        raise ValueError(f"{name}: gateway and attach_as cannot be combined, because each folder is a bucket")
    if {"writable", "anonymous"} <= given:
        raise ValueError(f"{name}: an anonymous origin cannot be writable. Give credentials, or set `writable: false`")
    prefix = values.get(f"{backend}.prefix", "")
    if given & {"writable", "gateway"} and prefix and not prefix.endswith("/"):
        raise ValueError(f"{name}.{backend}.prefix must end with a slash, or keys could reach into its neighbours")
