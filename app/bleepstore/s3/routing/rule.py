"""Routing rules. A rule describes one S3 operation: the requests it matches, its IAM action and its parameters."""

from __future__ import annotations

import enum
from collections.abc import Callable, Container
from dataclasses import dataclass, field
from typing import Any


class Level(enum.StrEnum):
    SERVICE = "service"
    BUCKET = "bucket"
    OBJECT = "object"


class Needs(enum.StrEnum):
    """Specifies which metadata the pipeline must look up for an operation before it authorises the request."""

    NOTHING = "nothing"
    BUCKET = "bucket"
    VERSION = "version"  # the bucket, and the version that the key and `versionId` select
    CONTENT = "content"  # like VERSION, plus the bytes of an inline version


@dataclass(frozen=True, slots=True)
class Rule:
    """The routing rule for one S3 operation. The less obvious fields are:

    * `action`: the IAM action that the caller needs.
    * `version_action`: the IAM action that is needed instead if the request has a `versionId`.
    * `copies`: if true, the rule matches only requests with x-amz-copy-source, and takes precedence for them.
    * `query`: the name and value of a query parameter that the request must have.
    * `parameters`: the query parameters that the operation accepts in addition to its sub-resource.
    * `listing`: for a route that either returns one item or lists all items, a pair of the query parameter that names
      the item and the IAM action for listing. A request without that parameter needs the action for listing.
    * `judges`: if true, the pipeline does not authorise the request, because the view does so itself.
    """

    operation: str
    method: str
    level: Level
    action: str
    view: Callable[[Any], Any] = field(repr=False)  # `router.View`
    subresource: str = ""
    needs: Needs = Needs.BUCKET
    parameters: frozenset[str] = frozenset()
    version_action: str = ""
    copies: bool = False
    query: tuple[str, str] | None = None
    path: str = ""
    listing: tuple[str, str] | None = None
    judges: bool = False

    def action_for(self, query: Container[str]) -> str:
        if self.listing is not None and self.listing[0] not in query:
            return self.listing[1]
        return self.version_action if self.version_action and "versionId" in query else self.action
