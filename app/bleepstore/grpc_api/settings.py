"""What the master tells the gRPC process, at its start and after each reload. This module does not import grpcio."""

from __future__ import annotations

import json
from dataclasses import asdict, dataclass, field
from typing import Final

CONTROL_MAX_BYTES: Final = 1 << 18  # of one message on the control socket
LISTENING: Final = b"listening"  # the process's only message to the master


@dataclass(frozen=True, slots=True)
class Settings:
    bind: str
    region: str
    log_level: str
    log_format: str
    connections_max: int
    request_timeout_ms: int  # for the first message of a call
    send_timeout_ms: int  # for each message of a response
    idle_timeout_ms: int
    shutdown_timeout_s: int
    certificate: str  # PEM; empty without TLS
    private_key: str = field(repr=False)
    client_cas: str = ""  # PEM; empty if clients need no certificate

    def encode(self) -> bytes:
        return json.dumps(asdict(self)).encode()

    @classmethod
    def decode(cls, message: bytes) -> Settings:
        return cls(**json.loads(message))
