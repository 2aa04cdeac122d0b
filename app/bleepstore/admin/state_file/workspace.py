"""A store with the caller who changes it, and the copy in memory on which a change is rehearsed."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import NamedTuple, Self
from urllib.parse import quote, urlencode

from bleepstore.auth.disabled import DisabledAuthenticator
from bleepstore.config import Config
from bleepstore.config.values.origins import Origin
from bleepstore.core.feed.state import FeedState
from bleepstore.core.hooks import Confirmation, GatewayRoot, NodeUpgrades
from bleepstore.core.identities.directory import Identities
from bleepstore.core.iterate import bucket_names
from bleepstore.core.store import Store
from bleepstore.core.task_runner import TaskRunner
from bleepstore.domain.config.names import ORIGIN_WRITES
from bleepstore.domain.config.origins import Writes
from bleepstore.domain.errors import NoSuchBucket
from bleepstore.domain.identities import Actor, Kind
from bleepstore.domain.names import new_op_id
from bleepstore.domain.principals import Principal
from bleepstore.domain.quotas import Limits
from bleepstore.domain.special_buckets import rules_of
from bleepstore.domain.types import NewBucket
from bleepstore.metadata import properties
from bleepstore.metadata.base import MetadataStore
from bleepstore.metadata.engines.memory import MemoryStore
from bleepstore.metadata.features.identities import IDENTITY_EDITS_MAX, IdentityEdit
from bleepstore.metadata.system_property import Transfer
from bleepstore.runtime import Yielder, paced, yield_now
from bleepstore.s3 import internal_client
from bleepstore.s3.outcome import Recorder
from bleepstore.s3.pipeline import Pipeline
from bleepstore.s3.routing.router import Router
from bleepstore.s3.settings import Settings
from bleepstore.s3.views import rules_for

Pairs = Sequence[tuple[str, str]]


def unrecorded(*_: object, **__: object) -> None:
    """Log nothing."""


class DeclaredOrigins(NamedTuple):
    """What a rehearsal knows about origins. It comes from the settings alone."""

    gateway: Origin | None
    writable: frozenset[str]

    @classmethod
    def from_config(cls, config: Config) -> Self:
        return cls(config.storage.gateway, frozenset(each.name for each in config.storage.origins if each.writable))


@dataclass
class Workspace:
    """`record` logs the S3 requests that change something. Nothing here authorises the caller."""

    store: Store
    by: Actor
    record: Recorder
    is_rehearsal: bool = False
    prunes: bool = False
    _yielder: Yielder = field(default_factory=Yielder)

    @property
    def identities(self) -> Identities:
        return self.store.identities()

    def s3(
        self, method: str, bucket: str, query: Pairs = (), body: bytes = b"", headers: Pairs = (), key: str = ""
    ) -> tuple[dict[str, str], bytes]:
        """Pass a request to S3's views, and return the response's headers and body. Raises: Refused."""
        self._yielder.pause()
        target = internal_client.target(bucket, key, urlencode(query, quote_via=quote))
        incoming = internal_client.unsigned(method, target, headers, body, self.by.remote_address)
        response = internal_client.send(self._pipeline, incoming, is_logged=method != "GET" and not self.is_rehearsal)
        return response.headers, response.read()

    @contextmanager
    def rehearsal(self, users: Iterable[str]) -> Iterator[Workspace]:
        """Yield a workspace on an in-memory copy of the settings. User quotas are copied only for `users`."""
        store = self.store
        with closing(MemoryStore()) as copy:
            copy.open()
            _copy_settings(store.metadata, copy, store.features[DeclaredOrigins])
            for name in paced(users):
                if user := self.identities.user(name):
                    quota = store.metadata.user_quota(user.id)
                    copy.limit_user(user.id, Limits(quota.max_bytes, quota.max_objects))
            identities = self.identities.over(copy, unrecorded)
            copied = replace(
                store,
                metadata=copy,
                identities=lambda: identities,
                directory=replace(store.directory, is_kept=identities.is_known),
                feed=FeedState(),
                tasks=TaskRunner(),
                # A starting node may not have heard from the others yet, so count them as upgraded.
                features=store.features.without(Confirmation, NodeUpgrades, GatewayRoot),
            )
            yield Workspace(copied, self.by, unrecorded, is_rehearsal=True, prunes=self.prunes)

    @cached_property
    def _pipeline(self) -> Pipeline:
        caller = Principal(self.identities.root.id, self.by.name, self.by.access_key, is_root=True)
        router = Router(rules_for)
        return Pipeline(router, DisabledAuthenticator(caller), self.store, Settings(enforces_access=False), self.record)


def anticipate_scan(copy: MetadataStore, name: str, origins: DeclaredOrigins) -> None:
    """Make a rehearsed bucket refuse at once what it will refuse after the first scan of its writable origin."""
    attachment = rules_of(copy.bucket(name)).attachment
    if attachment and attachment.origin.partition("/")[0] in origins.writable:
        copy.put_document(name, ORIGIN_WRITES, Writes().dump(), new_op_id())


def _copy_settings(metadata: MetadataStore, copy: MetadataStore, origins: DeclaredOrigins) -> None:
    for each in properties.kept_by(Transfer.REHEARSAL):
        if text := each.read(metadata):
            each.offer(copy, text)
    for kind in Kind:
        after = ""
        while page := metadata.identities(kind, after, IDENTITY_EDITS_MAX):
            copy.change_identities([IdentityEdit(kind, name, None, text) for name, text in page])
            after = page[-1][0]
            yield_now()
    for name in paced(bucket_names(metadata)):
        with suppress(NoSuchBucket):
            old = metadata.bucket(name)
            new = NewBucket(
                name=name, owner_id=old.owner_id, region=old.region, created_ms=old.created_ms, documents=old.documents,
                versioning=old.versioning,
            )  # fmt: skip
            copy.create_bucket(new, new_op_id())
            anticipate_scan(copy, name, origins)
