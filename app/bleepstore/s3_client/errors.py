"""The two ways in which a request to another service can fail."""

from __future__ import annotations

from bleepstore.domain.errors import InvalidRequest, ServiceUnavailable
from bleepstore.util.tls_client import why_refused


class Unavailable(ServiceUnavailable):
    """The service accepts nothing at the moment. The message does not contain its address."""

    answer = 0  # the service's HTTP status, if it has sent one
    remote_code = ""


class Rejected(InvalidRequest):
    """A request was refused. `answer` is the service's HTTP status, or 0 if the refusal is this server's own."""

    def __init__(
        self,
        reason: str,
        answer: int = 0,
        remote_code: str = "",
        region: str = "",
        *,
        key: str = "",
        is_marker: bool = False,
    ) -> None:
        super().__init__(reason)
        self.answer = answer
        self.remote_code = remote_code
        self.region = region  # the bucket's region, if the service named it
        self.key = key  # the object that the error is about, if the service named it
        self.is_marker = is_marker  # the request named a delete marker

    @property
    def lacks_subresource(self) -> bool:
        """Whether the requested sub-resource is not set, or the service does not have that feature."""
        return self.answer in (404, 405, 501) and self.remote_code not in ("NoSuchBucket", "NoSuchKey", "NoSuchVersion")


def may_pass(error: Exception) -> bool:
    """Return whether a failed request is worth repeating."""
    return error.answer == 500 if isinstance(error, Rejected) else not why_refused(error.__cause__)
