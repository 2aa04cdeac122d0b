"""Parses object headers, including very long ones, whose cost tests/limits measures."""

from __future__ import annotations

from bleepstore.domain.errors import InvalidArgument, MetadataTooLarge
from bleepstore.s3.parsing.headers import acl_from_headers, read_attributes
from bleepstore.s3.request import Headers


class Users:
    def exists(self, user_id: str) -> bool:
        return user_id in ("alice", "bob")


def headers(*items: tuple[str, str], **named: str) -> Headers:
    return Headers([*items, *((name.replace("_", "-"), value) for name, value in named.items())])


def read_long_headers() -> None:
    """Read 20 headers of about 64 KiB in two ways each."""
    for value in ("a" * 65_536, "aws-chunked," * 5_000, ",;=" * 20_000, '"' * 65_536):
        for name in (
            "content-encoding",
            "x-amz-grant-read",
            "x-amz-acl",
            "x-amz-tagging",
            "x-amz-website-redirect-location",
        ):
            asked = headers((name, value))
            for read in (read_attributes, lambda given: acl_from_headers(given, "alice", "bob", Users())):
                try:
                    read(asked)
                except InvalidArgument, MetadataTooLarge:
                    pass
