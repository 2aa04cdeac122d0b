"""The image starts as root. These tests check which user the server switches to, and what changes in the volume."""

from __future__ import annotations

import os
import ssl
import subprocess
import urllib.request
from pathlib import Path

import pytest

from tests.packaging.image.conftest import BODY, SECRET_KEY, Container, Run, docker, put_and_get, wait_until_answered
from tests.packaging.image.privileges import USER, owners, refusal, rights, users
from tests.support import tiers
from tests.support.components import require_root
from tests.support.ports import free_port
from tests.support.waiting import PATIENCE_S, attempts
from tests.system.server.certificates import self_signed

pytestmark = pytest.mark.image

STAY_ROOT = "--user 0 -e BLEEPSTORE_RUN_AS=0"
NO_CAPABILITIES = ("--cap-drop", "ALL")
NO_WAY_TO_CHANGE = (*NO_CAPABILITIES, "--security-opt", "no-new-privileges")


@pytest.fixture
def data(tmp_path: Path) -> Path:
    """Return a directory like the one that a container engine creates for a volume."""
    require_root()
    (tmp_path / "data").mkdir()
    (tmp_path / "data").chmod(0o755)
    return tmp_path / "data"


def serving(run: Run, data: Path, *options: str, command: tuple[str, ...] = (), **environ: str) -> Container:
    container = run("-v", f"{data}:/data", *options, command=command, **environ)
    wait_until_answered(container)
    put_and_get(container, "latest")
    return container


def fill_as(run: Run, data: Path, user: str) -> None:
    """Create a store in the directory, using a container that runs with --user."""
    data.chmod(0o777)
    container = serving(run, data, "--user", user)
    put_and_get(container)
    docker("kill", container.id)


def only(uid: int, gid: int = 0, groups: str = "") -> set[tuple[str, ...]]:
    return {(str(uid), str(gid), groups, "0" * 16)}


def test_an_empty_volume_of_root_becomes_the_cold_tier(run: Run, data: Path) -> None:
    (cold := data.with_name("cold")).mkdir(0o755)
    settings = tiers.tiered({"BLEEPSTORE_STORAGE_BACKEND": "directory"}, directory="/cold", ack="cold")
    serving(run, data, "-v", f"{cold}:/cold", **settings)
    assert (cold / "identity.json").stat().st_uid == USER


def test_root_owned_directory_becomes_group_writable_and_its_contents_are_unchanged(run: Run, data: Path) -> None:
    (data / "notes").mkdir()
    (data / "notes" / "mine.txt").write_text("mine")
    (data / "notes" / "link").symlink_to("/etc")
    before = owners(data / "notes")
    container = serving(run, data, "--group-add", "777")
    assert rights(container) == only(USER, groups="777")
    assert owners(data / "notes") == before
    assert owners(data)[str(data)] == (0, 0, 0o775)


def test_root_owned_directory_of_another_group_is_chowned_to_the_server_user(run: Run, data: Path) -> None:
    os.chown(data, 0, 50)
    assert rights(serving(run, data)) == only(USER)
    assert owners(data)[str(data)] == (USER, 50, 0o755)


def test_server_runs_as_the_owner_of_the_data_directory(run: Run, data: Path) -> None:
    os.chown(data, 1234, 1235)
    assert rights(serving(run, data)) == only(1234, 1235)
    assert {each[:2] for each in owners(data).values()} == {(1234, 1235)}


def test_owner_of_the_data_directory_is_ignored_if_data_is_stored_elsewhere(run: Run, data: Path) -> None:
    os.chown(data, 1234, 1235)
    paths = {
        "BLEEPSTORE_METADATA_SQLITE_PATH": "/tmp/store/metadata.db",
        "BLEEPSTORE_STORAGE_LOCAL_ROOT_DIR": "/tmp/store/o",
    }
    assert rights(serving(run, data, **paths)) == only(USER)


def test_privileges_are_dropped_with_an_entrypoint_that_creates_a_bucket(run: Run, data: Path) -> None:
    container = serving(
        run,
        data,
        "--entrypoint",
        "sh",
        command=("-c", "mkdir -p /data/made && docker-entrypoint.sh minio server /data"),
    )
    assert rights(container) == only(USER)
    container.client().head_bucket(Bucket="made")


def test_missing_data_directory_is_created(run: Run, data: Path) -> None:
    assert rights(serving(run, data, command=("server", "/data/minio"))) == only(USER)
    assert owners(data)[str(data)] == (0, 0, 0o755)


def test_permissions_are_not_changed_through_a_symlinked_data_directory(run: Run, data: Path) -> None:
    (data / "closed").mkdir(mode=0o755)
    (data / "minio").symlink_to("closed")
    before = owners(data)
    assert "Permission denied" in refusal(run("-v", f"{data}:/data", command=("server", "/data/minio")))
    assert owners(data) == before


@pytest.mark.parametrize(
    ("user", "options"), [("10001:0", ()), ("10001:0", NO_CAPABILITIES), ("4711:4711", ()), ("0:0", ())]
)
def test_existing_store_is_served_as_the_user_that_created_it(
    run: Run, data: Path, user: str, options: tuple[str, ...]
) -> None:
    if user == "0:0":
        put_and_get(first := serving(run, data, BLEEPSTORE_RUN_AS="0"))
        docker("kill", first.id)
    else:
        fill_as(run, data, user)
    container = serving(run, data, *options)
    assert container.client().get_object(Bucket="in-a-container", Key="k")["Body"].read() == BODY
    assert users(container) == {user.partition(":")[0]}
    assert ("running as root" in container.logs()) == (user == "0:0")


def test_root_owned_store_outside_the_data_directory_runs_as_root_until_chowned(run: Run, data: Path) -> None:
    options = ("-v", f"{data}/metadata:/metadata", "-v", f"{data}/objects:/objects")
    paths = {"BLEEPSTORE_METADATA_SQLITE_PATH": "/metadata/m.db", "BLEEPSTORE_STORAGE_LOCAL_ROOT_DIR": "/objects"}

    def started(**environ: str) -> Container:
        wait_until_answered(container := run(*options, command=(), **paths, **environ))
        return container

    put_and_get(first := started(BLEEPSTORE_RUN_AS="0"))
    docker("kill", first.id)
    second = started()
    assert users(second) == {"0"}
    assert second.client().get_object(Bucket="in-a-container", Key="k")["Body"].read() == BODY
    assert f"chown -R {USER} /metadata /objects\n" in second.logs()
    docker("kill", second.id)
    subprocess.run(["chown", "-R", str(USER), data / "metadata", data / "objects"], check=True)
    third = started()
    assert users(third) == {str(USER)}
    assert third.client().get_object(Bucket="in-a-container", Key="k")["Body"].read() == BODY


def test_other_root_owned_volumes_are_reported_at_start_up(run: Run, data: Path) -> None:
    container = serving(
        run, data, "-v", f"{data.with_name('two')}:/two", "-v", f"{data.with_name('log')}:/log",
        BLEEPSTORE_STORAGE_BACKENDS='{"two": {"backend": "local", "local": {"root_dir": "/two/objects"}}}',
        BLEEPSTORE_OBSERVABILITY_AUDIT_FILE="/log/audit.jsonl",
    )  # fmt: skip
    for text in ("bleepstore: /two: Permission denied", "bleepstore: /log: Permission denied", STAY_ROOT):
        assert text in container.logs()


def test_command_denied_a_root_owned_directory_explains_how_to_run_as_root(run: Run, data: Path) -> None:
    data.with_name("closed").mkdir(mode=0o700)
    volume = ("-v", f"{data.with_name('closed')}:/closed")
    container = serving(run, data, *volume)
    assert STAY_ROOT not in container.logs()
    for command in (("backup", "/closed"), ("export", "/closed/export.jsonl")):
        assert STAY_ROOT in refusal(run("-v", f"{data}:/data", *volume, command=command))
        docker("exec", *STAY_ROOT.split(), container.id, "bleepstore", *command)
    put_and_get(container)
    for command in (("restore", "/closed"), ("import", "/closed/export.jsonl"), ("serve", "--data-dir", "/closed/a/b")):
        assert STAY_ROOT in refusal(run(*volume, command=command))


def test_half_a_pair_in_minios_default_directory_stops_the_start(run: Run, data: Path) -> None:
    (certs := data.with_name("certs")).mkdir()
    (certs / "public.crt").touch()
    container = run("-v", f"{data}:/data", "-v", f"{certs}:/root/.minio/certs", command=("server", "/data"))
    assert "/root/.minio/certs/private.key: No such file" in refusal(container)


def test_root_owned_lock_file_alone_does_not_make_the_server_run_as_root(run: Run, data: Path) -> None:
    (data / ".lock").touch(0o644)
    assert f"chown -R {USER} /data" in refusal(run("-v", f"{data}:/data"))


def test_root_owned_directory_is_made_writable_without_capabilities(run: Run, data: Path) -> None:
    assert users(serving(run, data, "--read-only", *NO_CAPABILITIES)) == {str(USER)}


def test_container_reports_when_it_cannot_switch_user(run: Run, data: Path) -> None:
    fill_as(run, data, "10001:0")
    assert "--user 10001:0" in refusal(run("-v", f"{data}:/data", *NO_WAY_TO_CHANGE))
    new = run(*NO_WAY_TO_CHANGE)
    wait_until_answered(new)
    assert "running as root" in new.logs()


def test_only_root_can_run_setpriv(run: Run) -> None:
    command = ("-c", "/opt/bleepstore/root-only/setpriv --version")
    assert "Permission denied" in refusal(run("--user", "4711:0", "--entrypoint", "sh", command=command))


def test_read_only_volume_is_named_in_the_error(run: Run, data: Path) -> None:
    assert "Read-only file system: /data" in refusal(run("-v", f"{data}:/data:ro"))


@pytest.mark.parametrize("options", [(), NO_CAPABILITIES])
def test_minio_data_directory_is_rejected_and_left_unchanged(run: Run, data: Path, options: tuple[str, ...]) -> None:
    (data / ".minio.sys").mkdir()
    before = owners(data)
    assert "bleepstore migrate" in refusal(run("-v", f"{data}:/data", *options, command=("server", "/data")))
    assert owners(data) == before


def test_commands_run_with_docker_exec_leave_no_root_owned_files(run: Run, data: Path) -> None:
    container = serving(run, data)
    for command in (("backup", "/data/backups"), ("fsck",), ("sweep",), ("export", "/data/export.jsonl")):
        docker("exec", container.id, "bleepstore", *command)
    assert docker("exec", container.id, "find", "/data", "-ignore_readdir_race", "-user", "root") == "/data"


def test_relative_data_paths_resolve_to_the_volume_if_root_owns_the_config_directory(run: Run, data: Path) -> None:
    settings = data.with_name("settings")
    settings.mkdir(mode=0o755)
    (settings / "b.yaml").write_text("storage: {local: {root_dir: ./blobs}}")
    serving(run, data, "-v", f"{settings}:/settings", BLEEPSTORE_CONFIG="/settings/b.yaml")
    assert (data / "blobs").is_dir()


def test_unprivileged_server_can_audit_to_stdout_and_read_all_workers_metrics(run: Run, data: Path) -> None:
    container = serving(run, data, BLEEPSTORE_OBSERVABILITY_AUDIT_FILE="/dev/stdout", BLEEPSTORE_SERVER_WORKERS="2")
    assert any('"PutObject"' in container.logs() for _ in attempts())

    def metrics() -> bytes:
        with urllib.request.urlopen(f"{container.endpoint}/metrics", timeout=PATIENCE_S) as answer:
            return bytes(answer.read())

    assert any(b"bleepstore_workers 2" in metrics() for _ in attempts()), "a worker cannot read the other's figures"


def test_root_only_secrets_and_certificates_are_read_at_start_up_but_not_on_reload(run: Run, data: Path) -> None:
    certs, port = data.with_name("certs"), free_port()
    certs.mkdir(mode=0o700)
    pem = self_signed(certs).read_text()
    for name, text in {"public.crt": pem, "private.key": pem, "password": SECRET_KEY}.items():
        (certs / name).write_text(text)
        (certs / name).chmod(0o600)
    container = run(
        "-v", f"{data}:/data", "-v", f"{certs}:/root/certs:ro",
        command=("server", "/data", "--certs-dir", "/root/certs"),
        BLEEPSTORE_SERVER_PORT=str(port), BLEEPSTORE_AUTH_SECRET_KEY="", MINIO_ROOT_PASSWORD_FILE="/root/certs/password",
    )  # fmt: skip
    check = ("exec", container.id, "sh", "-c", f"curl -skf https://localhost:{port}/minio/health/live && echo fine")
    assert any(docker(*check, check=False) == "fine" for _ in attempts()), container.logs()
    assert rights(container) == only(USER)
    docker("kill", "--signal", "HUP", container.id)
    assert any("reload.refused" in container.logs() for _ in attempts())
    context = ssl.create_default_context(cadata=pem[pem.index("-----BEGIN CERTIFICATE") :])
    urllib.request.urlopen(f"https://localhost:{port}/healthz", context=context, timeout=PATIENCE_S).close()


def test_an_origin_is_served_and_never_prepared_for_the_user(run: Run, data: Path) -> None:
    (data / "a.txt").write_bytes(BODY)
    (data / "a.txt").chmod(0o644)
    before = owners(data)
    container = run("-v", f"{data}:/photos:ro", command=("serve", "--origin", "photos=/photos"))
    wait_until_answered(container)
    assert any("origin.scanned" in container.logs() for _ in attempts())
    assert container.client().get_object(Bucket="photos", Key="a.txt")["Body"].read() == BODY
    assert rights(container) == only(USER)
    for options in ((), NO_CAPABILITIES):
        twice = ("-v", f"{data}:/photos:ro", "-v", f"{data}:/data", *options)
        assert "overlaps" in refusal(run(*twice, command=("serve", "--origin", "photos=/photos")))
    assert owners(data) == before
