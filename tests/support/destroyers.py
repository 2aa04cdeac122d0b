"""The commands with which real clients destroy all objects of a bucket."""

from __future__ import annotations

import os
import subprocess
import tempfile

from tests.support.components import require, require_aws_cli, require_mc
from tests.support.servers import RunningServer
from tests.support.waiting import NEVER_S

MC, RCLONE, AWS = DESTROYERS = ("mc rb --force", "rclone purge", "aws s3 sync --delete")


def destroy(name: str, server: RunningServer, bucket: str) -> None:
    """Run one of DESTROYERS as root. Only the AWS CLI leaves the bucket itself."""
    with tempfile.TemporaryDirectory() as home, tempfile.TemporaryDirectory() as empty:
        if name == MC:
            command = [require_mc(), "rb", "--force", f"store/{bucket}"]
        elif name == RCLONE:
            command = [require("rclone"), "purge", f":s3,provider=Other,env_auth:{bucket}"]
        else:
            where = f"--endpoint-url={server.endpoint}"
            command = [require_aws_cli(), where, "s3", "sync", "--delete", "--quiet", empty, f"s3://{bucket}"]
        environ = {
            "PATH": os.environ["PATH"],
            "HOME": home,
            "MC_HOST_store": server.endpoint.replace("//", f"//{server.access_key}:{server.secret_key}@"),
            "MC_UPDATE": "off",
            "RCLONE_S3_ENDPOINT": server.endpoint,
            "AWS_ACCESS_KEY_ID": server.access_key,
            "AWS_SECRET_ACCESS_KEY": server.secret_key,
            "AWS_DEFAULT_REGION": "us-east-1",
            "AWS_EC2_METADATA_DISABLED": "true",
        }
        done = subprocess.run(command, env=environ, capture_output=True, text=True, timeout=NEVER_S, check=False)
    assert done.returncode == 0, f"{name} failed: {done.stderr[-1_000:]}"
