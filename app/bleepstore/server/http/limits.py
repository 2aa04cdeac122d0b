"""The size and time limits that the HTTP layer enforces on every client."""

from __future__ import annotations

from typing import TYPE_CHECKING

from bleepstore.server.http.min_rate import MinReadRate
from bleepstore.util.frozen import frozen_dataclass

if TYPE_CHECKING:
    from bleepstore.config import Config


@frozen_dataclass
class WireLimits:
    """The size and time limits for each connection.

    The configuration overrides some of the defaults, and tests shorten the timeouts.
    """

    # A 1,024-byte key percent-encoded is 3 KiB; a presigned query with a session token adds up to 4 KiB.
    request_line_max_bytes: int = 8_190
    header_field_max_bytes: int = 8_190
    # AWS limits a PUT's headers to 8 KiB. Tokens, cookies of a shared domain and headers added by proxies need more.
    header_section_max_bytes: int = 32_768
    headers_max: int = 200

    # The time from a request's first byte to the end of its headers. A new connection also has this long to start its
    # first request.
    head_timeout_ms: int = 20_000
    idle_timeout_ms: int = 65_000  # between two requests
    body_stall_ms: int = 30_000  # the longest time without any byte of a body
    # The minimum rate over each `body_window_ms` spent waiting for the client; 0 disables the check.
    body_rate_min_bytes_per_s: int = 1_024
    body_window_ms: int = 30_000  # the rate is checked at the end of each window, so the first window is a grace period
    # The longest time without any progress in sending a response. A client's kernel may accept nothing until the client
    # has read 128 KiB, which takes 512 s at the minimum rate.
    send_stall_ms: int = 600_000
    send_rate_min_bytes_per_s: int = 256
    message_send_ms: int = 60_000  # for each message of a gRPC response

    # If the application leaves part of a body unread, the connection is closed, unless that part has already arrived
    # and is at most this large.
    rest_max_bytes: int = 65_536
    # How long a closing connection discards input, so that the client can still read the response.
    linger_timeout_ms: int = 2_000
    linger_max_bytes: int = 262_144  # the most input that a closing connection discards

    connections_max: int = 1_000  # per worker
    fresh_grace_ms: int = 1_000  # how long a stopping worker waits for the first request of a new connection
    # A worker at its connection limit may close connections that have been idle for this long.
    evictable_after_ms: int = 1_000

    def send_pace(self) -> MinReadRate:
        """Return a new detector for a client that reads too slowly. Use one per response."""
        return MinReadRate(self.send_stall_ms, self.send_rate_min_bytes_per_s)


def wire_limits(config: Config) -> WireLimits:
    """Return the limits that the configuration sets, with defaults for the rest."""
    limits = config.server.limits
    return WireLimits(
        head_timeout_ms=limits.header_timeout_s * 1_000,
        idle_timeout_ms=limits.keepalive_s * 1_000,
        body_stall_ms=limits.body_stall_timeout_s * 1_000,
        body_rate_min_bytes_per_s=limits.body_min_bytes_per_s,
        body_window_ms=limits.body_stall_timeout_s * 1_000,
        connections_max=limits.worker_connections,
    )
