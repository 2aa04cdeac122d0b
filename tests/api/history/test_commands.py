"""The commands that rewind and fork, and their admin API."""

import json
import os
import re
import signal
import subprocess
import time
from datetime import datetime, timedelta
from functools import partial

import pytest

from bleepstore.domain.dates import exact_time
from tests.api.admin.api import Admin, operations
from tests.api.admin.conftest import TOKEN
from tests.api.history.serve_stalling import STALLED
from tests.support import components
from tests.support.bucket_jobs import BucketJobs
from tests.support.commands import administered, command, start_command
from tests.support.origins import assert_serves
from tests.support.replication import put_rules, rule, versioned
from tests.support.waiting import LONG_PATIENCE_S, let_pass, wait_until

pytestmark = pytest.mark.ci

PREFIX = "-it's \x1b[2J$é/"
GOOD = {f"{PREFIX}changed": bytes(100 << 10), f"{PREFIX}deleted": b"small", f"{PREFIX}same": b"", "other": b"good"}
BAD = {f"{PREFIX}changed": b"bad", f"{PREFIX}new": b"note", f"{PREFIX}same": b"", "other": b"bad"}


@pytest.fixture(scope="module")
def server(shared_server):
    return shared_server(environ=administered(BLEEPSTORE_AUTH_ADMIN_TOKEN=TOKEN))


@pytest.fixture
def buckets(server):
    return partial(command, server, "admin", "buckets")


def damaged(server):
    """Return a bucket that has the objects BAD, and the time at which it had GOOD."""
    bucket = versioned(s3 := server.client())
    for key, content in GOOD.items():
        s3.put_object(Bucket=bucket, Key=key, Body=content)
    then = exact_time(time.time_ns() // 1_000_000 + 1)
    let_pass(0.003)
    for key, content in BAD.items() - GOOD.items():
        s3.put_object(Bucket=bucket, Key=key, Body=content)
    s3.delete_object(Bucket=bucket, Key=f"{PREFIX}deleted")
    return bucket, then


def pasted(text):
    """Return the arguments that a shell finds in the last command of `text`."""
    script = f"printf '%s\\0' {text.rpartition('bleepstore admin buckets')[2]}"
    return subprocess.check_output(["bash", "-c", script], text=True).split("\0")[:-1]


def test_a_rewind_is_previewed_done_and_undone_with_the_printed_command(server, buckets):
    (bucket, then), s3 = damaged(server), server.client()
    local = (datetime.fromisoformat(then[:-1]) + timedelta(hours=9)).isoformat()
    out, err = buckets("rewind", bucket, "--to", local, "--dry-run", TZ="JST-9")
    assert err.count(f"JST: {local}+09:00") == 1
    for text in (
        then,
        "2 keys would be restored",
        "1 key kept",
        "KiB would be shared, 9 B would be really copied",
        "Nothing was changed",
    ):
        assert text in out
    assert_serves(s3, bucket, BAD)

    endpoint = f"--endpoint-url={server.environ['BLEEPSTORE_SERVER_ADMIN_BIND']}"
    out, _ = buckets("rewind", bucket, "--to", then, f"--prefix={PREFIX}", "--delete", endpoint)
    assert "1 key undeleted\n  -it's \\x1b[2J$é/deleted\n" in out
    assert "\x1b" not in out
    assert endpoint in pasted(out)
    assert_serves(s3, bucket, GOOD | {"other": b"bad"})

    s3.put_object(Bucket=bucket, Key="other", Body=b"later")
    buckets(*pasted(out))
    assert_serves(s3, bucket, BAD | {"other": b"later"})
    assert buckets("rewind", bucket, "--to", "0s")[0].endswith("5 keys unchanged\n\nNothing was changed.\n")


@pytest.mark.full
def test_printed_commands_repeat_the_servers_address_but_no_secret(server, buckets, tmp_path):
    address, elsewhere = server.environ["BLEEPSTORE_SERVER_ADMIN_BIND"], {"BLEEPSTORE_SERVER_ADMIN_BIND": ""}
    (token_file := tmp_path / "token").write_text(TOKEN)
    for flags, environ in (
        ([f"--server.admin_bind={address}", f"--auth.admin_token={TOKEN}"], {}),
        ([f"--auth.admin_token_file={token_file}"], {"BLEEPSTORE_ADMIN_ENDPOINT": f"http://ann:{TOKEN}@{address}"}),
    ):
        bucket, then = damaged(server)
        out, _ = buckets("rewind", bucket, "--to", then, *flags, **elsewhere, **environ)
        assert flags[0] in pasted(out)
        assert TOKEN not in out
        buckets(*pasted(out), **elsewhere)
        assert_serves(server.client(), bucket, BAD)
    put_rules(server.client(), bucket, rule(f"arn:aws:s3:::{versioned(server.client())}"))
    out, _ = command(server, "admin", "replication", "resync", bucket, f"--endpoint-url={address}")
    assert out.endswith(f"bleepstore admin replication status {bucket} --endpoint-url={address}\n")


@pytest.mark.full
@pytest.mark.parametrize("zone", ["UTC", "America/New_York"])
def test_a_time_can_be_pasted_from_mc(server, buckets, tmp_path, zone):
    bucket, _ = damaged(server)
    alias = f"http://{server.access_key}:{server.secret_key}@127.0.0.1:{server.port}"
    listing = subprocess.check_output(
        [components.require("mc"), "--config-dir", tmp_path, "ls", f"here/{bucket}/other"],
        env={"HOME": str(tmp_path), "PATH": os.defpath, "TZ": zone, "MC_HOST_here": alias},
        text=True,
    )
    shown = re.search(r"\[.*\]", listing)[0]
    modified = server.client().head_object(Bucket=bucket, Key="other")["LastModified"]
    for words in (("rewind", bucket, "--to", shown), ("fork", bucket, "new", "--at", shown[1:-1])):
        out, _ = buckets(*words, "--dry-run", "--accept-gaps", "--json", TZ=zone)
        assert datetime.fromisoformat(json.loads(out)["time"]) == modified
    assert (
        "not this machine's time zone"
        in buckets("rewind", bucket, "--to", "2026-01-01 12:00 IST", status=2, TZ=zone)[1]
    )


@pytest.mark.full
def test_a_frozen_fork_is_shown_and_thawed_with_the_printed_command(server, buckets):
    bucket, then = damaged(server)
    out, _ = buckets("fork", f"s3://{bucket}/", "s3://frozen", "--at", then, "--read-only")
    assert "and root can read frozen" in out
    assert_serves(server.client(), "frozen", GOOD)
    assert re.search(f"fork of +{bucket}\nfork state +frozen\nfork time +{then}", buckets("show", "frozen")[0])
    buckets(*pasted(out))
    server.client().put_object(Bucket="frozen", Key="new")
    job_id = re.search(rf"(\w+) +fork +{bucket} +frozen .* done", buckets("jobs")[0])[1]
    assert "finished before" in buckets("cancel", job_id, status=1)[1]


@pytest.mark.full
def test_failures_name_their_cause_and_set_the_exit_code(server, buckets):
    bucket, then = damaged(server)
    assert "such as 2h" in buckets("fork", bucket, "new", "--at", "", status=2)[1]
    assert buckets("fork", bucket, "new", "--to", "2h", status=2)[1].endswith("unrecognized arguments: --to\n")
    assert "in the future" in buckets("rewind", bucket, "--to", "2999-01-01", status=1)[1]
    assert "--prefix selects" in buckets("rewind", f"s3://{bucket}/a/", "--to", then, status=2)[1]
    assert "no such job" in buckets("wait", "0" * 16, status=1)[1]
    out, err = buckets("rewind", bucket, "--to", "2h", "--dry-run", "--json", "--prefix", "none", status=1)
    assert f"would fail: {json.loads(out)['obstacles'][0]}" in err
    assert "warning: The bucket has no keys" in err
    buckets("quota", bucket, "--max-size", "101KiB")
    out, err = buckets("rewind", bucket, "--to", then, status=1)
    assert "Nothing was changed" in out
    assert "the rewind failed: The quota" in err
    assert_serves(server.client(), bucket, BAD)


@pytest.mark.full
def test_waiting_survives_a_restart_and_an_interrupted_fork_is_cancelled_and_discarded(start_server, request):
    def stalled_fork(target):
        process = start_command(server, "admin", "buckets", "fork", bucket, target)
        request.addfinalizer(process.kill)
        assert any(line.startswith("… writing") for line in process.stderr)
        wait_until(lambda: f"{STALLED} {target}" in server.log(), "the fork's first rows")
        return process

    server = start_server(environ=administered(), module="tests.api.history.serve_stalling")
    buckets, (bucket, _) = partial(command, server, "admin", "buckets"), damaged(server)
    interrupted, patient = stalled_fork("unwanted"), stalled_fork("wanted")
    interrupted.send_signal(signal.SIGINT)
    cancel = pasted(interrupted.communicate(timeout=LONG_PATIENCE_S)[1])
    follow = pasted(buckets(*cancel, "--no-wait")[0])
    server.kill9()
    assert any("waiting for the server" in line for line in patient.stderr)
    server.module = "bleepstore"
    server.start()
    assert "4 keys copied" in patient.communicate(timeout=LONG_PATIENCE_S)[0]
    assert (interrupted.returncode, patient.returncode) == (130, 0)
    assert_serves(server.client(), "wanted", BAD)

    discard = pasted(buckets(*follow, status=1)[0])
    assert "fork, cancelled" in buckets(*cancel)[0]
    assert "unfinished" in buckets("show", "unwanted")[0]
    assert buckets("list")[1] == f"warning: unwanted is an unfinished fork of {bucket}.\n"
    assert "4 keys deleted\n\nThe bucket unwanted is gone" in buckets(*discard)[0]
    assert [each["Name"] for each in server.client().list_buckets()["Buckets"]] == [bucket, "wanted"]


def test_every_operation_responds_as_documented(server):
    admin = Admin(int(server.environ["BLEEPSTORE_SERVER_ADMIN_BIND"].rpartition(":")[2]), TOKEN)
    bucket, then = damaged(server)
    for kind, body in (("rewind", {"time": then}), ("fork", {"target": "documented"})):
        path = f"/admin/buckets/{bucket}/{kind}"
        for wrong in ({"time": ""}, {"time": then[:-1]}, {"time": 5}, {"prefix": "\ud800"}, {"dry_run": "no"}):
            assert admin.ask("POST", path, body | wrong).status == 400, wrong
        job = BucketJobs(server).wait(admin.ask("POST", path, body).body)
        assert admin.ask("GET", f"/admin/bucket-jobs/{job['id']}").body == job
        assert admin.ask("POST", f"/admin/bucket-jobs/{job['id']}/cancel").body == job
        assert job in admin.ask("GET", "/admin/bucket-jobs").body["jobs"]
    assert admin.ask("POST", "/admin/buckets/documented/thaw").status == 200
    assert admin.ask("POST", "/admin/buckets/documented/discard").status == 409
    documented = {name for name, each in operations().items() if each.node["tags"] == ["Rewind and fork"]}
    assert admin.answered == documented - {"DiscardFork"}
    shown = admin.ask("GET", "/admin/buckets/documented").body
    assert shown["fork_state"] == "writable"
    assert shown in admin.ask("GET", "/admin/buckets").body["buckets"]
