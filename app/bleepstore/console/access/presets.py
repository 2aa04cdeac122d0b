"""Policies for the usual kinds of access to a bucket or to one folder."""

from __future__ import annotations

import re
from typing import Any, Final

from bleepstore.auth.authz.requirements import S3_ARN

VERSION: Final = "2012-10-17"

_READ: Final = ("s3:GetObject", "s3:GetObjectVersion", "s3:GetObjectTagging", "s3:GetObjectVersionTagging")
_UPLOAD: Final = ("s3:PutObject", "s3:AbortMultipartUpload", "s3:ListMultipartUploadParts")
_CHANGE: Final = ("s3:PutObjectTagging", "s3:DeleteObject")
ACTIONS: Final = {
    "read": _READ,
    "write": (*_READ, *_UPLOAD, *_CHANGE),
    "upload": _UPLOAD,
    "home": (*_READ, *_UPLOAD, *_CHANGE),
}


def document(preset: str, bucket: str, prefix: str) -> dict[str, Any]:
    """Return a policy. Without a bucket, it applies to all buckets. "home" gives each user a folder of their name."""
    arn, pattern = S3_ARN + (bucket or "*"), literal(prefix) + ("${aws:username}/*" if preset == "home" else "*")
    statements: list[dict[str, Any]] = [{"Effect": "Allow", "Action": ACTIONS[preset], "Resource": f"{arn}/{pattern}"}]
    if preset != "upload":
        below = {} if pattern == "*" else {"Condition": {"StringLike": {"s3:prefix": pattern}}}
        statements.append(
            {"Effect": "Allow", "Action": ["s3:ListBucket", "s3:ListBucketVersions"], "Resource": arn, **below}
        )
    statements.append({"Effect": "Allow", "Action": "s3:GetBucketLocation", "Resource": arn})
    return {"Version": VERSION, "Statement": statements}


def literal(text: str) -> str:
    """Return a policy pattern that matches only `text`."""
    return re.sub(r"[*?$]", r"${\g<0>}", text)
