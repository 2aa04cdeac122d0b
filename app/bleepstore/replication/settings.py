"""The server's settings for replication. Each bucket's rules are in `config`."""

from __future__ import annotations

from dataclasses import dataclass

from bleepstore.config import Config
from bleepstore.config.sections.client import ClientCertificate


@dataclass(frozen=True, slots=True)
class ReplicationSettings:
    client_certificate: ClientCertificate  # presented to remote targets
    refills_replicas: bool  # whether a scan starts by itself when a destination has lost a replica

    @classmethod
    def from_config(cls, config: Config) -> ReplicationSettings:
        return cls(config.client, config.feed.refill_replicas)
