"""`bleepstore backup` and `bleepstore restore`, and the two kinds of backup repository: a directory and an S3 bucket."""

from typing import TYPE_CHECKING

from bleepstore.util.legacy_imports import forward_missing_names

if not TYPE_CHECKING:
    __getattr__ = forward_missing_names(__name__)
