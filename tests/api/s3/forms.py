"""Builds and signs the forms with which browsers upload (POST Object)."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from tests.api.s3.conftest import Crowd

BOUNDARY = "----8f6e3b"


def form(fields: Sequence[tuple[str, str]], data: bytes | None = b"the file", filename: str = "a.txt") -> bytes:
    """Return the body of a form, with the file as the last field. If `data` is None, the form has no file."""
    parts = [
        f'--{BOUNDARY}\r\nContent-Disposition: form-data; name="{name}"\r\n\r\n{value}\r\n'.encode()
        for name, value in fields
    ]
    if data is not None:
        head = f'--{BOUNDARY}\r\nContent-Disposition: form-data; name="file"; filename="{filename}"\r\n'
        parts.append(f"{head}Content-Type: text/html\r\n\r\n".encode() + data + b"\r\n")
    return b"".join(parts) + f"--{BOUNDARY}--\r\n".encode()


def signed(
    crowd: Crowd, bucket: str, fields: dict[str, str], conditions: list[Any], key: str = "k", **options: Any
) -> list[tuple[str, str]]:
    """Return the fields of a form that boto3 has signed with alice's keys."""
    signer = crowd.signer(crowd.alice)
    made = signer.generate_presigned_post(bucket, key, fields, conditions, **options)["fields"]
    return list(made.items())
