"""Reads the S3 operations and their parameters from AWS's service model."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from functools import cache
from typing import Any

import botocore.loaders

# Old operation names that the model keeps alongside the new ones.
RENAMED = {
    "GetBucketLifecycle": "GetBucketLifecycleConfiguration",
    "PutBucketLifecycle": "PutBucketLifecycleConfiguration",
    "GetBucketNotification": "GetBucketNotificationConfiguration",
    "PutBucketNotification": "PutBucketNotificationConfiguration",
}
# One route serves each of these operations with and without the parameter. Without it, the request is the List
# operation.
LISTED_WITHOUT = {
    "GetBucketAnalyticsConfiguration": ("id", "ListBucketAnalyticsConfigurations"),
    "GetBucketIntelligentTieringConfiguration": ("id", "ListBucketIntelligentTieringConfigurations"),
    "GetBucketInventoryConfiguration": ("id", "ListBucketInventoryConfigurations"),
    "GetBucketMetricsConfiguration": ("id", "ListBucketMetricsConfigurations"),
    "GetObjectAnnotation": ("annotationName", "ListObjectAnnotations"),
}


@dataclass(frozen=True)
class Operation:
    """An operation, with the location of each parameter: a header, a header prefix, the query, the body or the path."""

    name: str
    headers: Mapping[str, str] = field(default_factory=dict)
    prefixes: Mapping[str, str] = field(default_factory=dict)
    query: Mapping[str, str] = field(default_factory=dict)
    body: tuple[str, ...] = ()
    path: tuple[str, ...] = ()

    @property
    def parameters(self) -> tuple[str, ...]:
        return (*self.path, *sorted({*self.headers, *self.prefixes, *self.query, *self.body}))

    def sent(self, headers: Mapping[str, str], query: Any, *, has_body: bool) -> Iterator[str]:
        """Yield the parameters that are present in a request. Header names must be in lower case."""
        yield from self.path
        yield from (name for name, header in self.headers.items() if header in headers)
        yield from (name for name, start in self.prefixes.items() if any(each.startswith(start) for each in headers))
        yield from (name for name, parameter in self.query.items() if parameter in query)
        if has_body:
            yield from self.body


@cache
def operations() -> dict[str, Operation]:
    """Return all operations by name, excluding the old names of renamed operations."""
    model = botocore.loaders.Loader().load_service_model("s3", "service-2")
    return {
        name: _operation(name, described, model["shapes"])
        for name, described in model["operations"].items()
        if name not in RENAMED
    }


def _operation(name: str, described: dict[str, Any], shapes: dict[str, Any]) -> Operation:
    members = shapes[described["input"]["shape"]]["members"] if "input" in described else {}
    places: dict[str, dict[str, str]] = {"header": {}, "headers": {}, "querystring": {}, "uri": {}, "": {}}
    for parameter, member in members.items():
        wire = member.get("locationName", parameter)
        place = member.get("location", "")
        places[place][parameter] = wire.lower() if place.startswith("header") else wire
    return Operation(
        name, places["header"], places["headers"], places["querystring"], tuple(places[""]), tuple(places["uri"])
    )
