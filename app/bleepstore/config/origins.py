"""Parses `storage.origins`: existing buckets and directories that the server may read (docs/origins.md)."""

from __future__ import annotations

from bleepstore.config.kinds import from_json
from bleepstore.config.storage import Aws, Azure, Gcp
from bleepstore.util.frozen import frozen_dataclass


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

    def __repr__(self) -> str:
        """Describe the origin for logs, without the sections that may contain secrets."""
        return f"Origin(name={self.name!r}, backend={self.backend!r})"


class Origins:
    def parse(self, value: object) -> tuple[Origin, ...]:
        entries = from_json(value, "{}") if isinstance(value, str) else value or {}
        assert isinstance(entries, dict)
        kinds = {"aws": Aws, "gcp": Gcp, "azure": Azure}
        return tuple(
            Origin(name, **{key: kinds[key](**each) if key in kinds else each for key, each in entry.items()})
            for name, entry in entries.items()
        )
