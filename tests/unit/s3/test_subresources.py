"""The server's list of sub-resources matches AWS's service model."""

from __future__ import annotations

import botocore.session

from bleepstore.s3.routing.subresources import (
    BUCKET_SUBRESOURCES,
    EVENTS,
    OBJECT_SUBRESOURCES,
    OF_BUCKETS,
    OF_MINIO,
    OF_OBJECTS,
    OUR_OWN,
    PART,
)
from bleepstore.s3.views import all_rules

# Parameters that the model puts in the request line with a value. They do not select a sub-resource by themselves.
_WITH_VALUES = {"list-type", "select-type"}


def _in_model(is_object: bool) -> set[str]:
    model = botocore.session.get_session().get_service_model("s3")
    names: set[str] = set()
    for operation in model.operation_names:
        path, _, query = model.operation_model(operation).http["requestUri"].partition("?")
        if "{Bucket}" in path and ("{Key+}" in path) == is_object:
            names |= {parameter.partition("=")[0] for parameter in query.split("&") if parameter}
    return names - _WITH_VALUES


def test_every_sub_resource_of_the_service_model_is_known() -> None:
    assert _in_model(is_object=False) == OF_BUCKETS
    assert _in_model(is_object=True) == OF_OBJECTS | {PART}


def test_the_router_knows_the_sub_resource_of_every_route() -> None:
    """It ignores an unknown parameter of a GET, so the route would never be reached."""
    assert {rule.subresource for rule in all_rules()} - {"", "uploadId"} <= BUCKET_SUBRESOURCES


def test_every_sub_resource_is_recognised_on_both_buckets_and_objects() -> None:
    """The exception is `events`, so that an object's URL may keep that parameter for its own purposes."""
    assert BUCKET_SUBRESOURCES - {EVENTS} == OBJECT_SUBRESOURCES == OF_BUCKETS | OF_OBJECTS | OF_MINIO | OUR_OWN
    assert {"policy", "cors", "lifecycle"} <= OBJECT_SUBRESOURCES
    assert {"attributes", "retention", "restore"} <= BUCKET_SUBRESOURCES
