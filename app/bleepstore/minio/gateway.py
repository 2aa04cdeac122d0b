"""Says what replaces MinIO's `gateway` command."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

_DIRECTORY: Final = "bleepstore serve --origin BUCKET=DIRECTORY"
_SERVICES: Final = {
    "s3": ("aws", "bucket: BUCKET, endpoint_url: URL, access_key_id: KEY, secret_access_key: SECRET"),
    "gcs": ("gcp", "bucket: BUCKET, credentials_file: FILE"),
    "azure": ("azure", "container: BUCKET, connection_string: SECRET"),
}


def advice(arguments: Sequence[str]) -> str:
    """Return the advice for the arguments after `gateway`. It repeats none of them, because a URL may have a login."""
    kind = next((each for each in arguments if each in ("nas", *_SERVICES)), None)
    lines = ["there is no gateway command. Serve each existing bucket as an origin, which the server only reads."]
    if kind in ("nas", None):
        lines += ["For a directory, run:", f"  {_DIRECTORY}"]
    if kind != "nas":
        backend, settings = _SERVICES[kind or "s3"]
        lines += [
            "For a service, run `bleepstore serve --config FILE` with:",
            f"  storage: {{origins: {{old: {{attach_as: BUCKET, backend: {backend}, {backend}: {{{settings}}}}}}}}}",
        ]
    return "\n".join([*lines, "docs/tasks/origins.md explains how to make the bucket writable."])
