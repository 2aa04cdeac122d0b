"""Says what replaces MinIO's `gateway` command."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

_DIRECTORY: Final = "bleepstore serve --data-dir NEW_DIRECTORY --gateway DIRECTORY"
_WRITABLE: Final = "attach_as: BUCKET, writable: true"
_SERVICES: Final = {
    "s3": ("aws", "bucket: BUCKET, endpoint_url: URL, access_key_id: KEY, secret_access_key: SECRET"),
    "gcs": ("gcp", "bucket: BUCKET, credentials_file: FILE"),
    "azure": ("azure", "container: BUCKET, connection_string: SECRET"),
}


def advice(arguments: Sequence[str]) -> str:
    """Return the advice for the arguments after `gateway`. It repeats none of them, because a URL may have a login."""
    kind = next((each for each in arguments if each in ("nas", *_SERVICES)), None)
    lines = ["there is no gateway command, but `bleepstore serve` can be a gateway."]
    if kind in ("nas", None):
        lines += ["For a directory whose folders are buckets, run:", f"  {_DIRECTORY}"]
    if kind != "nas":
        backend, settings = _SERVICES[kind or "s3"]
        lines += [
            "For a service, run `bleepstore serve --config FILE` with an entry like `old` for each bucket:",
            f"  storage: {{origins: {{old: {{{_WRITABLE}, backend: {backend}, {backend}: {{{settings}}}}}}}}}",
        ]
    return "\n".join([*lines, "docs/tasks/gateway.md explains what such buckets lack."])
