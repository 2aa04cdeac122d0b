"""`bleepstore admin reports`, and who may configure and run reports (S-26)."""

from __future__ import annotations

import hashlib
import json
import re
from typing import Any

import pytest

from tests.api.admin.api import Admin, Keys
from tests.api.admin.callers import Caller, Statement, allow, deny, text
from tests.api.admin.conftest import CONFIGURED, Run, client_of
from tests.api.s3.naming import refusal
from tests.api.s3.report_files import keys_in, put_analytics, put_inventory, read, rows_of, wait_for_manifest
from tests.support.servers import RunningServer

DENIED = (403, "AccessDenied")
CONFIGURES = allow(["s3:PutInventoryConfiguration", "s3:PutAnalyticsConfiguration"])


@pytest.fixture(scope="module")
def s3(administered: RunningServer) -> Any:
    return administered.client()


@pytest.fixture
def target(s3: Any, name: str) -> str:
    s3.create_bucket(Bucket=name)
    s3.create_bucket(Bucket=f"{name}-target")
    return f"{name}-target"


def user_of(root: Caller, server: RunningServer, *statements: Statement) -> Any:
    keys = root.user(*statements).keys
    return client_of(server, Keys(keys.access_key, keys.secret_key))


def test_an_inventory_is_written_on_command_in_the_layout_of_aws(run: Run, s3: Any, name: str, target: str) -> None:
    for key in ("in/a b", "in/=1+1", "out"):
        s3.put_object(Bucket=name, Key=key, Body=b"abc")
    put_inventory(s3, name, target, fields=["Size"], Prefix="lists/", Filter={"Prefix": "in/"}, IsEnabled=False)
    report = json.loads(run("reports", "run", name, "all", "--json").out)

    manifest, stem = wait_for_manifest(s3, target), f"lists/{name}/all"
    checksum, document, data, symlink = keys_in(s3, target)
    assert re.fullmatch(rf"{stem}/\d{{4}}-\d\d-\d\dT\d\d-\d\dZ/manifest\.json", document)
    assert re.fullmatch(rf"{stem}/data/[0-9a-f-]{{36}}\.csv\.gz", data)
    assert re.fullmatch(rf"{stem}/hive/dt=\d{{4}}(-\d\d){{4}}/symlink\.txt", symlink)
    assert read(s3, target, checksum).decode() == f"{hashlib.md5(read(s3, target, document)).hexdigest()}\n"
    assert read(s3, target, symlink).decode() == f"s3://{target}/{data}\n"
    assert (manifest["sourceBucket"], manifest["fileSchema"]) == (name, "Bucket, Key, Size")
    assert rows_of(s3, manifest) == [{"bucket": name, "key": key, "size": "3"} for key in ("in/=1+1", "in/a b")]
    assert (report["state"], report["objects"], report["location"]) == ("disabled", 2, f"s3://{target}/{document}")


@pytest.mark.full
def test_a_failure_is_shown_by_the_command_and_in_the_list(
    run: Run, admin: Admin, s3: Any, name: str, target: str
) -> None:
    put_analytics(s3, name, target)
    put_inventory(s3, name, target, IsEnabled=False)
    s3.delete_bucket(Bucket=target)
    failed = run("reports", "run", name, "all", "--kind", "analytics")
    assert failed.status == 1
    assert f"The destination bucket {target} does not exist." in failed.err
    assert re.search(rf"{name}/analytics/all +failed .*does not exist", run("reports", "list", name).out)
    assert "NoSuchConfiguration" in run("reports", "run", name, "other").err
    after = admin.ask("GET", f"/admin/reports?bucket={name}&limit=1").body["next"]
    following = admin.ask("GET", f"/admin/reports?after={after}&limit=1").body["reports"]
    assert (after, following[0]["name"]) == (f"{name}/analytics/all", f"{name}/inventory/all")


def test_only_a_user_who_may_write_every_file_can_choose_a_destination(
    root: Caller, administered: RunningServer, name: str, target: str
) -> None:
    arn = f"arn:aws:s3:::{target}"
    user = user_of(
        root, administered, CONFIGURES, allow("s3:PutObject", f"{arn}/own/*"), deny("*", f"{arn}/own/x/*/hive/*")
    )
    put_inventory(user, name, target, Prefix="own", IsEnabled=False)
    for prefix in ("other", "own/x"):
        assert refusal(put_inventory, s3=user, source=name, destination=target, Prefix=prefix) == DENIED
    assert refusal(put_analytics, s3=user, source=name, destination=target) == DENIED


def test_the_policy_that_aws_documents_opens_a_destination_to_one_source(
    root: Caller, administered: RunningServer, s3: Any, name: str, target: str
) -> None:
    conditions = {
        "ArnLike": {"aws:SourceArn": f"arn:aws:s3:::{name}"},
        "StringEquals": {"aws:SourceAccount": "000000000000", "s3:x-amz-acl": "bucket-owner-full-control"},
    }
    service = {"Service": "s3.amazonaws.com"}
    statement = allow("s3:PutObject", f"arn:aws:s3:::{target}/*", Principal=service, Condition=conditions)
    s3.put_bucket_policy(Bucket=target, Policy=text(statement))
    user = user_of(root, administered, CONFIGURES)
    put_inventory(user, name, target, IsEnabled=False)
    assert refusal(put_inventory, s3=user, source=target, destination=target) == DENIED


def test_rights_on_the_source_open_no_other_bucket(
    administered: RunningServer, s3: Any, name: str, target: str
) -> None:
    """Carl is another account. Neither can he write to the owner's bucket, nor have the list sent to his own."""
    carl = client_of(administered, CONFIGURED)
    carl.create_bucket(Bucket=f"{name}-carl")
    assert refusal(put_inventory, s3=carl, source=name, destination=f"{name}-carl") == DENIED
    principal = {"AWS": "arn:aws:iam::000000000000:user/carl"}
    s3.put_bucket_policy(Bucket=name, Policy=text(allow("s3:*", f"arn:aws:s3:::{name}", Principal=principal)))
    assert refusal(put_inventory, s3=carl, source=name, destination=f"{name}-carl") == (400, "InvalidArgument")
    assert refusal(put_inventory, s3=carl, source=name, destination=target) == DENIED
    logging = {"LoggingEnabled": {"TargetBucket": target, "TargetPrefix": ""}}
    assert refusal(carl.put_bucket_logging, Bucket=name, BucketLoggingStatus=logging) == DENIED


def test_a_policy_can_limit_the_fields_of_an_inventory(
    root: Caller, administered: RunningServer, name: str, target: str
) -> None:
    key = "s3:InventoryAccessibleOptionalFields"
    only = CONFIGURES | {"Condition": {"ForAllValues:StringEquals": {key: ["Size", "ETag"]}}}
    never = deny("s3:PutInventoryConfiguration", Condition={"ForAnyValue:StringEquals": {key: ["ObjectOwner"]}})
    for statements in ([only], [CONFIGURES, never]):
        user = user_of(root, administered, allow("s3:PutObject"), *statements)
        put_inventory(user, name, target, fields=["Size"], IsEnabled=False)
        assert (
            refusal(put_inventory, s3=user, source=name, destination=target, fields=["Size", "ObjectOwner"]) == DENIED
        )


@pytest.mark.full
def test_reports_count_towards_the_quota_of_the_user_who_configured_them(
    run: Run, root: Caller, administered: RunningServer, name: str, target: str
) -> None:
    user = root.user(allow("s3:*"))
    put_inventory(client_of(administered, Keys(user.keys.access_key, user.keys.secret_key)), name, target)
    assert user.admin("POST", f"buckets/{name}/reports/inventory/all/run").status == 403
    run("users", "quota", user.name, "--max-size", "10")
    assert "QuotaExceeded" in run("reports", "run", name, "all").err
