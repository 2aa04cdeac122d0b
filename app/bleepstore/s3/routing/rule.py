"""The rules of the router. A rule describes one S3 operation: its requests, its permission and its parameters."""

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
    """What the pipeline looks up before it authorises a request."""

    NOTHING = "nothing"
    BUCKET = "bucket"
    VERSION = "version"  # the bucket, and the version that the key and `versionId` name
    CONTENT = "content"  # the same, with the bytes of an inline version


@dataclass(frozen=True, slots=True)
class Rule:
    """One S3 operation. `action` is its IAM action; `version_action` replaces it if the request has a `versionId`.

    A rule with `copies` matches only requests with x-amz-copy-source, and takes precedence for them. `query` is a
    parameter and the value that it must have. `parameters` are the query parameters that the operation takes besides
    its sub-resource. `listing` is a parameter, and the action of requests without it, which list what it would name.
    `judges`: the view itself decides who may call it.
    """

    operation: str
    method: str
    level: Level
    action: str
    view: Callable[[Any], Any] = field(repr=False)  # `routing.View`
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
