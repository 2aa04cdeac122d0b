"""Creates a bucket that replicates to a new bucket of another server or service."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from tests.support.comparer import IDS_AND_TIMES, assert_alike
from tests.support.replication import ON, Service, Site, listing, put_rules, rule, versioned
from tests.support.servers import boto_client
from tests.support.waiting import eventually


@dataclass
class Link:
    """A bucket of `here` and its destination, which `far` reaches."""

    here: Site
    source: str
    far: Any
    replica: str
    arn: str
    not_kept: tuple[str, ...]

    def put(self, key: str, *bodies: bytes, **more: Any) -> None:
        for body in bodies:
            self.here.s3.put_object(Bucket=self.source, Key=key, Body=body, **more)

    def status(self) -> dict[str, Any]:
        return self.here.status(self.source)[0]

    def wait_for(self, field: str, text: str) -> None:
        assert eventually(lambda: text in (self.status()[field] or "")), self.status()

    def assert_alike(self, *ignore: str) -> None:
        self.here.settle(self.source)
        assert_alike(self.here.s3, self.source, self.far, self.replica, (*self.not_kept, *ignore))

    def set_versioning(self, status: str) -> None:
        self.far.put_bucket_versioning(Bucket=self.replica, VersioningConfiguration={"Status": status})

    def empty(self) -> None:
        for each in listing(self.far, self.replica):
            self.far.delete_object(Bucket=self.replica, Key=each["Key"], VersionId=each["VersionId"])


def link(here: Site, other: Site | Service, *, locks: bool = False) -> Link:
    far = other.s3 if isinstance(other, Site) else boto_client(*other)
    source, replica = versioned(here.s3, locks=locks), versioned(far, locks=locks)
    if isinstance(other, Service):
        arn = here.add_target(source, here, replica, **other._asdict())
    else:
        arn = f"arn:aws:s3:::{replica}" if other is here else here.add_target(source, other, replica)
    put_rules(here.s3, source, rule(arn, ExistingObjectReplication=ON))
    here.settle(source)
    return Link(here, source, far, replica, arn, IDS_AND_TIMES if isinstance(other, Service) else ())
