"""`bleepstore backup` and `bleepstore restore`, with backup repositories in a directory or an S3 bucket."""

from typing import TYPE_CHECKING

from bleepstore.util.legacy_imports import forward_missing_names

if not TYPE_CHECKING:
    __getattr__ = forward_missing_names(__name__)
