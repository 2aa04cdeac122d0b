"""The two ways in which a request to another service can fail."""

from __future__ import annotations

from bleepstore.domain.errors import InvalidRequest, ServiceUnavailable


class Unavailable(ServiceUnavailable):
    """The service accepts nothing at the moment. The message does not contain its address."""


class Rejected(InvalidRequest):
    """A request was refused. `answer` is the service's HTTP status, or 0 if the refusal is this server's own."""

    def __init__(
        self, reason: str, answer: int = 0, remote_code: str = "", region: str = "", *, is_marker: bool = False
    ) -> None:
        super().__init__(reason)
        self.answer = answer
        self.remote_code = remote_code
        self.region = region  # the bucket's region, if the service named it
        self.is_marker = is_marker  # the request named a delete marker
