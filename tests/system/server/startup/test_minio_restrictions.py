"""No way of starting or reloading `bleepstore server` drops a restriction of MinIO's, or its HTTPS."""

from __future__ import annotations

import os
import signal
from pathlib import Path

import pytest
from cryptography.x509 import DNSName

from tests.support.components import require_root
from tests.support.launchers import InImage
from tests.support.servers import ServerDied
from tests.support.waiting import wait_until
from tests.system.server.certificates import LOOPBACK, in_certs_dir

pytestmark = pytest.mark.ci

PLUGIN = "MINIO_POLICY_PLUGIN_URL"


def serving(tmp_path: Path, *words: str, **environ: str) -> InImage:
    """Return a server with the home directory `tmp_path`. Its command is `server DIR`, unless `words` are given."""
    server = InImage(tmp_path / "data", environ={"HOME": str(tmp_path), **environ})
    server.args = [*(words or ("server", str(server.data_dir))), "--port", str(server.port)]
    return server


def refusal(server: InImage) -> str:
    """Return the log of a server that must not answer."""
    with pytest.raises(ServerDied), server.running():
        pass
    assert server.process is not None
    assert server.process.returncode == 2
    return server.log()


@pytest.mark.parametrize("start", ["one drive", "several drives", "URLs", "Bitnami", "Bitnami with own settings"])
def test_a_restriction_stops_the_start_on_a_new_volume(tmp_path: Path, start: str) -> None:
    (tmp_path / "env").write_text("MINIO_API_ROOT_ACCESS=off\n")
    environ = {PLUGIN: "http://opa.test", "MINIO_CONFIG_ENV_FILE": str(tmp_path / "env")}
    if start.startswith("Bitnami"):
        environ["MINIO_DATA_DIR"] = str(tmp_path / "bitnami")
    server = serving(tmp_path, **environ)
    words = {
        "one drive": ["server", str(tmp_path / "d1")],
        "several drives": ["server", f"{tmp_path}/d{{1...4}}"],
        "URLs": ["server", *(f"http://127.0.0.{n}{tmp_path}/d{n}" for n in (1, 2, 3))],
        "Bitnami": ["serve"],
        "Bitnami with own settings": ["serve", "--metadata.engine", "sqlite"],
    }
    server.args = [*words[start], "--port", str(server.port)]
    said = refusal(server)
    assert f"{PLUGIN}: " in said
    assert "MINIO_API_ROOT_ACCESS: " in said
    assert {each.name for each in tmp_path.iterdir()} == {"env", "data.log"}


@pytest.mark.full
def test_a_reload_and_a_later_start_are_checked_too(tmp_path: Path) -> None:
    (file := tmp_path / "env").write_text("")
    server = serving(tmp_path, MINIO_CONFIG_ENV_FILE=str(file))
    with server.running():
        file.write_text(f"{PLUGIN}=http://opa.test\n")
        os.kill(server.pid, signal.SIGHUP)
        wait_until(lambda: "reload.refused" in server.log() or "reload.done" in server.log(), "the reload")
        assert PLUGIN in server.log().partition("reload.refused")[2]
    assert "server.minio_skip=plugins " in refusal(server)
    server.environ = {**server.environ, "BLEEPSTORE_SERVER_MINIO_SKIP": "plugins"}
    with server.running():
        server.client().list_buckets()


@pytest.mark.full
@pytest.mark.parametrize("is_bitnami", [False, True])
def test_minios_default_certificate_is_served(tmp_path: Path, is_bitnami: bool) -> None:
    directory = tmp_path / ("certs" if is_bitnami else ".minio/certs")
    certificate = in_certs_dir(directory, LOOPBACK)
    bitnami = {"MINIO_DATA_DIR": str(tmp_path / "bitnami"), "MINIO_CERTS_DIR": str(directory), "MINIO_SCHEME": "https"}
    server = serving(tmp_path, "serve", **bitnami) if is_bitnami else serving(tmp_path)
    server.scheme = "https"
    with server.running():
        server.client(verify=str(certificate)).list_buckets()
        assert server.execute("healthcheck").returncode == 0


@pytest.mark.full
def test_our_own_certificate_takes_precedence_over_the_default_directory(tmp_path: Path) -> None:
    in_certs_dir(tmp_path / ".minio/certs", DNSName("other.test"))
    ours = in_certs_dir(tmp_path / "ours", LOOPBACK)
    files = {"CERT_FILE": str(ours), "KEY_FILE": str(ours.with_name("private.key"))}
    server = serving(tmp_path, **{f"BLEEPSTORE_SERVER_TLS_{name}": path for name, path in files.items()})
    server.scheme = "https"
    with server.running():
        server.client(verify=str(ours)).list_buckets()


@pytest.mark.full
def test_the_empty_directory_that_minio_creates_gives_http(tmp_path: Path) -> None:
    (tmp_path / ".minio/certs/CAs").mkdir(parents=True)
    with serving(tmp_path).running() as server:
        assert "config.file_unused" not in server.log()


@pytest.mark.parametrize("fault", ["half a pair", "a broken link", "Bitnami's scheme"])
def test_a_missing_certificate_does_not_give_plain_http(tmp_path: Path, fault: str) -> None:
    server, expected = serving(tmp_path), "private.key: No such file"
    if fault == "Bitnami's scheme":
        bitnami = {"MINIO_DATA_DIR": str(tmp_path / "bitnami"), "MINIO_CERTS_DIR": str(tmp_path / "none")}
        server, expected = serving(tmp_path, "serve", MINIO_SCHEME="https", **bitnami), "MINIO_SCHEME is https"
    else:
        (key := in_certs_dir(tmp_path / ".minio/certs", LOOPBACK).with_name("private.key")).unlink()
        if fault == "a broken link":
            key.symlink_to("gone")
    assert expected in refusal(server)


class Unprivileged(InImage):
    """Runs as root without the capability to ignore file modes."""

    def command(self) -> list[str]:
        return ["setpriv", "--bounding-set=-dac_override,-dac_read_search", *super().command()]


@pytest.mark.full
@pytest.mark.parametrize("name", ["certs", "env"])
def test_a_closed_directory_may_hide_a_protection_and_is_refused(tmp_path: Path, name: str) -> None:
    require_root()
    (closed := tmp_path / "closed").mkdir(0)
    usual = serving(tmp_path, **({"MINIO_CONFIG_ENV_FILE": str(closed / "env")} if name == "env" else {}))
    flags = ["--certs-dir", str(closed)] if name == "certs" else []
    said = refusal(Unprivileged(usual.data_dir, [*usual.args, *flags], usual.environ, port=usual.port))
    assert (f"{closed}: Permission denied" if name == "certs" else "cannot access its directory") in said
