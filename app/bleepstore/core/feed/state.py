"""What one process knows about the change feed, and what the feed needs to know about a request."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any, Protocol

from bleepstore.domain.types import Lookup

if TYPE_CHECKING:
    from bleepstore.config.sections.server import Server
    from bleepstore.domain.principals import Principal


class Request(Protocol):
    """The request on whose behalf `core` writes."""

    request_id: str
    remote_address: str
    looked_up: Lookup | None
    is_replica: bool
    principal: Principal

    @property
    def operation_name(self) -> str: ...
    @property
    def requester(self) -> str: ...
    @property
    def user_agent(self) -> str: ...
    @property
    def via(self) -> str: ...
    @property
    def is_internal(self) -> bool: ...


class FeedState:
    """The settings of the feed, and the consumers that this process knows to be registered.

    The consumers in `required` follow from the configuration. They are registered before the first write.
    """

    __slots__ = (
        "backlog_max", "factories", "is_on", "is_stopping", "keep_ms", "known", "listened_until_ms", "listeners",
        "required", "server",
    )  # fmt: skip

    def __init__(
        self,
        keep_ms: int = 86_400_000,
        backlog_max: int = 10_000_000,
        required: Sequence[str] = (),
        server: Server | None = None,
    ) -> None:
        self.server = server  # its address appears in MinIO's records
        self.keep_ms = keep_ms
        self.backlog_max = backlog_max
        self.required = required
        self.known: frozenset[str] = frozenset()
        self.is_on = bool(required)
        self.factories: dict[str, Callable[[str], Any]] = {}  # they build the consumers, by kind
        self.listeners: Any = None  # the `Listeners` of events/notifications, created for the first listener
        self.listened_until_ms = 0  # until then, some worker may have a listener
        self.is_stopping = False  # the worker is finishing its last requests, so listeners must end
