"""Runs the commands in docs/tasks/administration.md in page order, and checks that they work as described."""

from __future__ import annotations

import os
import re
import shlex
import subprocess
import sys
from pathlib import Path

import pytest

from tests import ROOT
from tests.api.admin.api import Admin
from tests.clients.tools import DOMAIN
from tests.clients.tools.drivers import resolving
from tests.conftest import StartServer
from tests.support.commands import administered
from tests.support.components import require_aws_cli
from tests.support.jobs import Jobs, allow, rows
from tests.support.ports import free_port
from tests.support.servers import ACCESS_KEY, SECRET_KEY

pytestmark = pytest.mark.full

PAGE = (ROOT / "docs/tasks/administration.md").read_text()
TOKEN = "token-of-the-reader-0123456789"


def test_the_documented_admin_commands_work(start_server: StartServer, tmp_path: Path) -> None:
    port = free_port()
    variables = {"BLEEPSTORE_SERVER_ADMIN_BIND": f"127.0.0.1:{port}", "BLEEPSTORE_AUTH_ADMIN_TOKEN": TOKEN}
    server = start_server(environ=variables, workers=1)
    for bucket in ("photos", "backups"):
        server.client().create_bucket(Bucket=bucket)
    (tmp_path / "secret").write_text(f"{SECRET_KEY}\n")
    blocks = re.findall(r"^```sh\n(.*?)^```", PAGE, re.DOTALL | re.MULTILINE)
    in_table = re.findall(r"\| `(bleepstore admin .*?)` \|", PAGE)
    assert (len(blocks), len(in_table)) == (6, 5)
    # The second command in the table removes the user that the other commands need, so it runs last.
    here = [*blocks[:4], *sorted(in_table, key=lambda line: "remove" in line)]
    elsewhere = ["unset BLEEPSTORE_AUTH_SECRET_KEY BLEEPSTORE_AUTH_ADMIN_TOKEN BLEEPSTORE_SERVER_ADMIN_BIND", blocks[4]]
    commands = "\n".join([*here, *elsewhere, f"BLEEPSTORE_AUTH_ADMIN_TOKEN={TOKEN}", blocks[5]])
    for written, meant in (
        ("https://store.example.com:9002", f"http://127.0.0.1:{port}"),
        ("http://127.0.0.1:9002", f"http://127.0.0.1:{port}"),
        ("ACCESS_KEY=admin", f"ACCESS_KEY={ACCESS_KEY}"),
        ("~/.bleepstore-secret", str(tmp_path / "secret")),
        ("curl ", "curl --silent --show-error --fail "),
    ):
        assert written in commands
        commands = commands.replace(written, meant)
    script = f'set -e\nbleepstore() {{ "{sys.executable}" -m bleepstore "$@"; }}\n{commands}'
    environ = {"PATH": os.environ["PATH"], "PYTHONPATH": str(ROOT / "app"), **variables}
    keys = {"BLEEPSTORE_AUTH_ACCESS_KEY": ACCESS_KEY, "BLEEPSTORE_AUTH_SECRET_KEY": SECRET_KEY}
    command = ["bash", "--norc", "-c", script]
    done = subprocess.run(command, env=environ | keys, cwd=tmp_path, capture_output=True, text=True, timeout=240)
    assert (done.returncode, done.stderr) == (0, "")
    assert '"name":"root"' in done.stdout.replace(" ", "")
    admin = Admin(port, TOKEN)
    assert admin.ask("GET", "/admin/groups/editors").body["policies"] == ["photos"]
    assert admin.ask("GET", "/admin/users/ann").status == 404


def test_the_steps_for_a_leaked_key_remove_what_it_left_behind(start_server: StartServer, tmp_path: Path) -> None:
    server = start_server(environ=administered(BLEEPSTORE_AUTH_ADMIN_TOKEN=TOKEN), workers=1)
    jobs, admin = Jobs(server), Admin(int(server.environ["BLEEPSTORE_SERVER_ADMIN_BIND"].rpartition(":")[2]), TOKEN)
    s3, bucket, (name, control) = jobs.s3, jobs.bucket, jobs.user(allow("*"))
    job = control.create_job(
        **jobs.request({"S3DeleteObjectTagging": {}}, rows(bucket, "a"), ConfirmationRequired=True)
    )
    s3.create_bucket(Bucket="elsewhere")
    for each in (bucket, "elsewhere"):
        s3.put_bucket_versioning(Bucket=each, VersioningConfiguration={"Status": "Enabled"})
    target = {"endpoint": server.endpoint, "bucket": "elsewhere", "access_key": ACCESS_KEY, "secret_key": SECRET_KEY}
    arn = admin.ask("POST", f"/admin/buckets/{bucket}/targets", target).body["arn"]
    rule = {"Status": "Enabled", "Prefix": "", "Destination": {"Bucket": arn}}
    s3.put_bucket_replication(Bucket=bucket, ReplicationConfiguration={"Role": "", "Rules": [rule]})
    inventory = {
        "Id": "leak", "IsEnabled": True, "Schedule": {"Frequency": "Daily"}, "IncludedObjectVersions": "All",
        "Destination": {"S3BucketDestination": {"Bucket": "arn:aws:s3:::elsewhere", "Format": "CSV"}},
    }  # fmt: skip
    s3.put_bucket_inventory_configuration(Bucket=bucket, Id="leak", InventoryConfiguration=inventory)
    key = jobs.iam.list_access_keys(UserName=name)["AccessKeyMetadata"][0]["AccessKeyId"]
    found = {"KEY": key, "NAME": name, "JOB": job["JobId"], "BUCKET": bucket, "ARN": arn, "INVENTORY": "leak"}
    variables = {"AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY, **resolving()}
    aws = shlex.join(["env", *map("=".join, variables.items()), require_aws_cli(), "--region=us-east-1"])
    environ = server.environment() | found | {"URL": f"http://{DOMAIN}:{server.port}"}
    steps = "".join(re.findall(r"^   ```sh\n(.*?)^   ```", PAGE, re.DOTALL | re.MULTILINE))
    script = f'bleepstore() {{ "{sys.executable}" -m bleepstore "$@"; }}\naws() {{ {aws} "$@"; }}\n{steps}'
    out = subprocess.check_output(["bash", "-euc", script], env=environ, cwd=tmp_path, text=True)
    assert [each for each in found.values() if each not in out] == []
    jobs.wait(job["JobId"], "Cancelled")
    assert admin.ask("GET", f"/admin/buckets/{bucket}/targets").body["targets"] == []
    assert not s3.list_bucket_inventory_configurations(Bucket=bucket).get("InventoryConfigurationList")
