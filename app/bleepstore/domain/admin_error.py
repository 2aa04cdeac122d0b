"""The error that a client of the administration API raises."""

from __future__ import annotations


class AdminError(Exception):
    """The server rejected a request or could not be reached. The message is meant for the command-line user.

    `status` is the HTTP status of the response, or 0 if there was no response. `code` is the API's error code.
    """

    def __init__(self, text: str, status: int = 0, code: str = "") -> None:
        super().__init__(text)
        self.status, self.code = status, code
