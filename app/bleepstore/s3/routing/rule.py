"""Routing rules. A rule describes one S3 operation: the requests it matches, its IAM action and its parameters."""

from __future__ import annotations

import enum
from collections.abc import Callable, Container
from dataclasses import field
from typing import Any

from bleepstore.core.mode import Effect
from bleepstore.util.frozen import frozen_dataclass

COPY_SOURCE = "x-amz-copy-source"


class Level(enum.StrEnum):
    SERVICE = "service"
    BUCKET = "bucket"
    OBJECT = "object"


class Needs(enum.StrEnum):
    """The metadata that must be looked up for an operation before its request can be authorised."""

    NOTHING = "nothing"
    BUCKET = "bucket"
    VERSION = "version"  # the bucket, and the version that the key and `versionId` select
    CONTENT = "content"  # like VERSION, plus the bytes of an inline version


@frozen_dataclass
class Rule:
    """The routing rule for one S3 operation. The less obvious fields are:

    * `action`: the IAM action that the caller needs.
    * `effect`: what the store's mode must admit. With NONE, the view may ask the mode itself.
    * `version_action`: the IAM action that is needed instead if the request has a `versionId`.
    * `copies`: if true, the rule matches only requests with x-amz-copy-source, and takes precedence over rules
      without this flag.
    * `query`: the name and value of a query parameter that the request must have.
    * `parameters`: the query parameters that the operation accepts in addition to its sub-resource.
    * `listing`: a (query parameter, IAM action) pair, for a route that can either get one item or list all items. A
      request without that parameter is a listing, and needs that IAM action instead of `action`. An example is
      ("annotationName", "s3:ListObjectAnnotations").
    * `authorises_itself`: if true, the view authorises the request itself, so the usual authorisation step is skipped.
    """

    operation: str
    method: str
    level: Level
    action: str
    effect: Effect
    view: Callable[[Any], Any] = field(repr=False)  # `router.View`
    subresource: str = ""
    needs: Needs = Needs.BUCKET
    parameters: frozenset[str] = frozenset()
    version_action: str = ""
    copies: bool = False
    query: tuple[str, str] | None = None
    path: str = ""
    listing: tuple[str, str] | None = None
    authorises_itself: bool = False

    @property
    def selector(self) -> str:
        """What a request must have to get this rule: a sub-resource, or else the header COPY_SOURCE, or else nothing."""
        return self.subresource or (COPY_SOURCE if self.copies else "")

    def action_for(self, query: Container[str]) -> str:
        if self.listing is not None and self.listing[0] not in query:
            return self.listing[1]
        return self.version_action if self.version_action and "versionId" in query else self.action


def api_rule(operation: str, method: str, view: Callable[[Any], Any]) -> Rule:
    """Return the rule for all requests to an API other than S3. Its view authorises each one, and asks the mode."""
    return Rule(
        operation=operation, method=method, level=Level.SERVICE, action="", effect=Effect.NONE, view=view,
        needs=Needs.NOTHING, authorises_itself=True,
    )  # fmt: skip
