"""The tokens and credentials of Iceberg's catalogue."""

from __future__ import annotations

from bleepstore.config.kinds import Flag, Integer, setting
from bleepstore.util.frozen import frozen_dataclass


@frozen_dataclass
class Iceberg:
    plain_tokens: bool = setting(
        False, Flag(), "accept requests for tokens, which carry a secret key, without TLS and from other machines"
    )
    session_seconds: int = setting(
        3_600, Integer(4, 43_200), "longest life of a table's credentials; a token lasts three quarters of it"
    )
