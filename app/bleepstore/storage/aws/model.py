"""Trims botocore's S3 service model and endpoint data to the parts that this backend uses.

The full S3 model and the endpoints of all services would take 11 MiB in every worker. This module therefore provides a
replacement for the "data_loader" component of a botocore session. The replacement reads botocore's usual data files and
trims them. All clients in the process share the trimmed data.
"""

from __future__ import annotations

from functools import cache
from pathlib import PurePath
from typing import Any

from botocore.loaders import JSONFileLoader, Loader

OPERATIONS = (
    "AbortMultipartUpload", "CompleteMultipartUpload", "CreateMultipartUpload", "DeleteObject", "GetObject",
    "HeadBucket", "HeadObject", "ListMultipartUploads", "ListObjectsV2", "ListParts", "PutObject", "UploadPart",
)  # fmt: skip  # botocore itself sends HeadBucket, for a bucket that is in another region
SERVICES = ("s3", "sts", "sso", "sso-oidc", "signin")  # "s3" itself, and the services that issue credentials

Model = dict[str, Any]


@cache
def lean_loader() -> Any:
    """Return the shared loader that trims botocore's data files. Register it as a botocore session's "data_loader"."""
    return Loader(file_loader=_LeanFiles())


class _LeanFiles(JSONFileLoader):  # type: ignore[misc]  # botocore brings no types
    def load_file(self, file_path: str) -> Any:
        """Load one of botocore's data files and return its trimmed content, or None if there is no such file."""
        content = super().load_file(file_path)
        path = PurePath(file_path)
        if content is not None and path.name == "service-2" and path.parts[-3] == "s3":
            return lean_model(content)
        if content is not None and path.name == "endpoints":
            return lean_endpoints(content)
        return content


def lean_model(model: Model) -> Model:
    """Return a copy of the S3 model that has only OPERATIONS and the shapes (data types) that they use."""
    operations = {name: model["operations"][name] for name in OPERATIONS}
    shapes: Model = {}
    wanted = [name for each in operations.values() for name in _shapes_in(each)]
    while wanted:
        name = wanted.pop()
        if name not in shapes:
            shapes[name] = model["shapes"][name]
            wanted += _shapes_in(shapes[name])
    return {**model, "operations": operations, "shapes": shapes}


def lean_endpoints(endpoints: Model) -> Model:
    """Return a copy of botocore's endpoint data in which each AWS partition has only the services in SERVICES."""
    partitions = [
        {**each, "services": {name: each["services"][name] for name in SERVICES if name in each["services"]}}
        for each in endpoints["partitions"]
    ]
    return {**endpoints, "partitions": partitions}


def _shapes_in(value: Any) -> list[str]:
    """Return the names of all shapes (data types) that a fragment of a service model refers to.

    A reference has the form {"shape": name}, and may be nested at any depth.
    """
    if isinstance(value, list):
        return [name for each in value for name in _shapes_in(each)]
    if not isinstance(value, dict):
        return []
    named = value.get("shape")
    return ([named] if isinstance(named, str) else []) + [name for each in value.values() for name in _shapes_in(each)]
