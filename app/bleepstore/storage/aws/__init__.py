"""The backend for AWS S3 and S3-compatible services."""

from typing import TYPE_CHECKING

from bleepstore.util.legacy_imports import forward_missing_names

if TYPE_CHECKING:
    from bleepstore.storage.aws.backend import AwsStorage as AwsStorage
else:
    __getattr__ = forward_missing_names(__name__)
