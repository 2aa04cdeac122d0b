"""Configures BleepStore as a gateway that stores object data in a bucket of another service."""

from __future__ import annotations

from tests.support.servers import RunningServer

BUCKET = "bytes-of-a-gateway"


def aws_environment(url: str, credentials: RunningServer, **settings: str) -> dict[str, str]:
    """Return the environment for a server that stores its blobs in BUCKET at `url`, with the keys of `credentials`."""
    aws = {
        "bucket": BUCKET, "endpoint_url": url, "use_path_style": "true", "region": "us-east-1",
        "access_key_id": credentials.access_key, "secret_access_key": credentials.secret_key, **settings,
    }  # fmt: skip
    return {"BLEEPSTORE_STORAGE_BACKEND": "aws"} | {
        f"BLEEPSTORE_STORAGE_AWS_{name.upper()}": value for name, value in aws.items()
    }
