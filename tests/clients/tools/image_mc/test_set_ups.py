"""What the real client cannot be compared with: the places in which scripts run, and the guards of the image's `mc`."""

from __future__ import annotations

import json
import shutil
import stat
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
import yaml

from tests import ROOT
from tests.clients.tools.image_mc.shell import ELSEWHERE, Shell
from tests.conftest import StartServer
from tests.support.nowhere import ADDRESS
from tests.support.servers import RunningServer, boto_client
from tests.system.server.certificates import LOOPBACK, self_signed

pytestmark = pytest.mark.full

ALIAS = "mc alias set s $URL $KEYS"


@pytest.fixture
def remote(start_server: StartServer) -> RunningServer:
    return start_server(host=ELSEWHERE)


@pytest.fixture
def sidecar(remote: RunningServer, tmp_path: Path) -> Shell:
    return Shell(tmp_path / "home", remote)


def buckets(server: RunningServer) -> list[str]:
    return [each["Name"] for each in server.client().list_buckets()["Buckets"]]


def test_a_compose_files_script_waits_for_the_server_and_can_run_twice(
    start_server: StartServer, tmp_path: Path
) -> None:
    script = yaml.safe_load((ROOT / "tests/packaging/image/minio/users.yaml").read_text())["services"]["setup"][
        "entrypoint"
    ]
    server = start_server(host=ELSEWHERE, access_key="minio", secret_key="minio-secret-123", wait=False)
    for there, here in {"http://minio:9000": server.endpoint, "/usr/bin/mc": "mc", "/tmp/": ""}.items():
        script = script.replace(there, here)
    for _ in range(2):
        assert (
            "<ERROR>" not in Shell(tmp_path / "home", server).expect(0, f"exec 2>&1; {script}").rpartition("waiting")[2]
        )
    boto_client(server.endpoint, "webapp", "webapp-secret-456").put_object(Bucket="uploads", Key="a", Body=b"a")


def test_an_alias_for_a_server_that_is_away_fails_and_is_not_stored(sidecar: Shell) -> None:
    assert "Connection refused" in sidecar.expect(1, f"mc config host add s http://{ADDRESS} $KEYS")
    assert "does not begin with an alias" in sidecar.expect(2, "mc ls s")
    sidecar.expect(1, f"MC_HOST_s=http://{ADDRESS} mc ping s")


def test_beside_its_own_server_a_wrong_alias_passes_checks_but_no_other_command(
    server: RunningServer, tmp_path: Path
) -> None:
    shell = Shell(tmp_path / "home", server)
    checks = "; mc ready s --maintenance; mc ping s -c 1; mc admin info s"
    for mistake in (
        "$URL ${KEYS}wrong",
        "$URL key -secret",
        "$URL",
        "${URL#http://} $KEYS",
        "$URL:path:${URL##*:} a b",
    ):
        assert "warning" in shell.expect(0, f"mc alias set s {mistake}{checks}") or mistake == "$URL"
        shell.expect(1, "mc mb s/never-made")
    shell.expect(0, "mc config host add s $URL $KEYS S3v4; mc ls s")


def test_the_servers_own_keys_are_never_used(server: RunningServer, tmp_path: Path) -> None:
    keys = {"MINIO_ROOT_USER": server.access_key, "MINIO_ROOT_PASSWORD": server.secret_key}
    shell = Shell(tmp_path / "home", server, environ=keys | {"BLEEPSTORE_SERVER_PORT": str(server.port)})
    shell.expect(0, "mc ready local; mc ping; mc alias set other $UNSET")
    shell.expect(2, "mc ls local")


@pytest.mark.parametrize("home", ["$HOME", "/dev/null"])
def test_an_alias_is_private_and_needs_no_writable_home(sidecar: Shell, home: str) -> None:
    sidecar.expect(0, f"export HOME={home}; {ALIAS}; mc mb s/one")
    [stored] = sidecar.home.rglob("s")
    assert [stat.S_IMODE(each.stat().st_mode) for each in (stored, stored.parent)] == [0o600, 0o700]
    sidecar.expect(2, f"HOME={home} mc --config-dir /dev/null/other ls s")
    stored.parent.chmod(0o777)
    sidecar.expect(2, f"HOME={home} mc ls s")
    stored.parent.chmod(0o700)
    stored.write_text("")
    assert "is damaged" in sidecar.expect(2, f"HOME={home} mc ls s")


def test_a_folder_in_the_data_directory_becomes_a_bucket_through_the_only_alias(
    sidecar: Shell, remote: RunningServer
) -> None:
    sidecar.expect(0, "mkdir -p volume taken-over/.bleepstore other")
    assert "there are 0" in sidecar.expect(2, "mc mb volume/none")
    sidecar.expect(0, f"{ALIAS}; mc mb taken-over/one {remote.data_dir}/two; cd volume; mc mb -p three three")
    for line in ("mc mb other/none", "mc mb volume/a/none", "mc mb s/none other/none", "MC_HOST_t=$URL mc mb volume/x"):
        sidecar.expect(2, line)
    for line in ("mc rb --force volume", "mc rm -r --force taken-over", "cd volume; mc rb three"):
        sidecar.expect(2, line)
    assert buckets(remote) == ["one", "three", "two"]
    assert [each.name for each in sidecar.home.glob("[ovt]*/*")] == [".bleepstore"]


def test_nothing_is_removed_without_a_buckets_name(sidecar: Shell, remote: RunningServer) -> None:
    sidecar.expect(0, f"{ALIAS}; mc mb s/one/folder")
    for line in ("rb --force s", "rb --force s/", "rm -r --force s", "rm -r --force s//one", "rb --force s/one/folder"):
        sidecar.expect(2, f"mc {line}")
    for line in ("rb --force 's/one?x'", "rm -r --force s/../one"):
        assert "name is not valid" in sidecar.expect(1, f"mc {line}")
    assert remote.client().list_objects_v2(Bucket="one")["KeyCount"] == 1


def test_listing_and_removal_follow_all_pages(sidecar: Shell, remote: RunningServer) -> None:
    sidecar.expect(0, f"{ALIAS}; mc mb --with-versioning s/one")
    s3 = remote.client()
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda at: s3.put_object(Bucket="one", Key=f"\x01 +/{at}"), [0, *range(1_001)]))
    assert len(sidecar.expect(0, "mc ls -r s/one").splitlines()) == 1_001
    assert sidecar.expect(0, "mc rm -r --force s/one > removed; mc ls -r s/one") == ""
    sidecar.expect(0, "mc rb --force s/one")
    assert buckets(remote) == []


def test_ls_and_stat_show_the_servers_dates(sidecar: Shell, remote: RunningServer) -> None:
    sidecar.expect(0, f"{ALIAS}; mc mb s/one; echo > file; mc cp file s/one")
    s3 = remote.client()
    created = s3.list_buckets()["Buckets"][0]["CreationDate"]
    modified = s3.head_object(Bucket="one", Key="file")["LastModified"]
    for line, date in (("mc ls s", created), ("mc ls s/one", modified), ("mc stat s/one/file", modified)):
        assert f"{date:%F %T} UTC" in sidecar.expect(0, line)


def test_a_custom_policy_is_left_alone(sidecar: Shell, remote: RunningServer) -> None:
    sidecar.expect(0, f"{ALIAS}; mc mb s/one")
    deny = {"Effect": "Deny", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::one/secret/*"}
    s3, policy = remote.client(), json.dumps({"Version": "2012-10-17", "Statement": [deny]})
    s3.put_bucket_policy(Bucket="one", Policy=policy)
    assert "left as it is" in sidecar.expect(1, "mc anonymous set download s/one")
    assert s3.get_bucket_policy(Bucket="one")["Policy"] == policy


def test_files_that_cannot_be_uploaded_are_named(sidecar: Shell) -> None:
    sidecar.expect(0, f"{ALIAS}; mc mb s/one; truncate -s 6G huge; mkdir d; mkfifo d/pipe; echo > d/file")
    assert "over 5 GiB" in sidecar.expect(1, "mc cp huge s/one")
    assert "not a regular file" in sidecar.expect(1, "mc cp d/pipe s/one")
    assert "pipe is skipped" in sidecar.expect(0, "mc cp -r d s/one")
    assert "UTF-8" in sidecar.expect(1, "echo > d/$(printf '\\377'); mc cp -r d s/one")
    for line in ("mc cp s/one/d/file d/file", "mc cp s/one/d/file s/one/copy", "mc cp d/file copy"):
        assert "only from local paths" in sidecar.expect(2, line)


def test_tls_needs_a_trusted_certificate_or_insecure(start_server: StartServer, tmp_path: Path) -> None:
    pem = str(self_signed(tmp_path, LOOPBACK))
    flags = ("--server.tls.cert_file", pem, "--server.tls.key_file", pem, "--server.region", "local-01")
    shell = Shell(tmp_path / "home", start_server(*flags, scheme="https"))
    assert "certificate" in shell.expect(1, f"{ALIAS}; mc mb s/one")
    shell.expect(0, "mc --insecure mb s/one; MC_INSECURE=1 mc admin user add s ann a-secret-of-ann")
    (shell.home / ".mc/certs/CAs").mkdir(parents=True)
    shutil.copy(pem, shell.home / ".mc/certs/CAs")
    shell.expect(0, "mc mb --region local-01 s/two")
    shell.expect(1, "mc mb --region eu-west-1 s/three")
