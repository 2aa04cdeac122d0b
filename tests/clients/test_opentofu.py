"""OpenTofu with the real AWS provider creates and destroys a bucket, an object and a user."""

from __future__ import annotations

import os
from pathlib import Path
from string import Template

import boto3
import pytest

from tests.clients.drivers import run
from tests.components import require_opentofu
from tests.conftest import StartServer
from tests.nowhere import ADDRESS, NO_IDENTITY, NO_WAY_OUT

TIMEOUT_S = 600  # each command loads the provider several times, and it is larger than 1 GB

CONFIGURATION = Template("""
terraform {
  required_providers {
    aws = { source = "$source" }
  }
}

provider "aws" {
  region                      = "us-east-1"
  access_key                  = "$access_key"
  secret_key                  = "$secret_key"
  s3_use_path_style           = true
  max_retries                 = 1
  skip_credentials_validation = true
  skip_metadata_api_check     = true
  skip_requesting_account_id  = true # the provider would put it before the host name of S3 Control
  endpoints {
    s3        = "$endpoint"
    s3control = "$endpoint"
    iam       = "$endpoint"
    sts       = "$endpoint"
  }
}

resource "aws_s3_bucket" "photos" {
  bucket = "photos"
}

resource "aws_s3_object" "cat" {
  bucket       = aws_s3_bucket.photos.id
  key          = "cat.txt"
  content      = "miaow"
  content_type = "text/plain"
}

resource "aws_iam_user" "ann" {
  name = "ann"
}
""")


@pytest.mark.timeout(3 * TIMEOUT_S)
def test_apply_and_destroy(start_server: StartServer, tmp_path: Path) -> None:
    program, mirror = require_opentofu()
    server, home = start_server(), tmp_path / "tofu"
    home.mkdir()
    (provider,) = Path(mirror).glob("*/*/aws")
    given = {"endpoint": server.endpoint, "access_key": server.access_key, "secret_key": server.secret_key}
    (home / "main.tf").write_text(CONFIGURATION.substitute(given, source=provider.relative_to(mirror)))
    # With a mirror as the only way to install providers, no registry is asked.
    (home / "tofurc").write_text(f'provider_installation {{\n  filesystem_mirror {{\n    path = "{mirror}"\n  }}\n}}\n')
    environ = {
        "PATH": os.environ["PATH"], "HOME": str(home), "TF_CLI_CONFIG_FILE": str(home / "tofurc"),
        "CHECKPOINT_DISABLE": "1", "AWS_EC2_METADATA_DISABLED": "true", "http_proxy": f"http://{ADDRESS}",
        **NO_IDENTITY, **NO_WAY_OUT,
    }  # fmt: skip

    def tofu(*arguments: str) -> str:
        return run(
            [str(program), *arguments, "-input=false", "-no-color"], environ=environ, cwd=home, timeout_s=TIMEOUT_S
        )

    s3 = server.client()
    iam = boto3.client(
        "iam", endpoint_url=server.endpoint, region_name="us-east-1", aws_access_key_id=server.access_key,
        aws_secret_access_key=server.secret_key,
    )  # fmt: skip

    def users() -> set[str]:
        return {each["UserName"] for each in iam.list_users()["Users"]}

    before = users()
    tofu("init")
    assert "3 added" in tofu("apply", "-auto-approve")
    found = s3.get_object(Bucket="photos", Key="cat.txt")
    assert (found["Body"].read(), found["ContentType"]) == (b"miaow", "text/plain")
    assert users() - before == {"ann"}
    assert "3 destroyed" in tofu("destroy", "-auto-approve")
    assert s3.list_buckets()["Buckets"] == []
    assert users() == before
