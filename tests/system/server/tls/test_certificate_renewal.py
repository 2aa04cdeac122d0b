"""A running server follows the files of its certificate, without a signal."""

from __future__ import annotations

import http.client
import os
import signal
import ssl
from contextlib import closing
from pathlib import Path

import pytest

from bleepstore.config import ConfigError, load_config
from bleepstore.server.certificate import Certificate
from bleepstore.server.placeholder import Placeholder
from tests.conftest import StartServer
from tests.support.ports import free_port
from tests.support.waiting import PATIENCE_S, eventually
from tests.system.server.certificates import LOOPBACK, signed


class Mount:
    """A folder that changes as a Secret's volume does in Kubernetes: one link is switched to a new directory."""

    def __init__(self, place: Path) -> None:
        self._place, self._count = place, 0
        self.old, self.new = (signed(place / name, LOOPBACK, None) for name in ("old.pem", "new.pem"))
        self.settings = {f"server.tls.{name}_file": f"{place}/current/{name}" for name in ("cert", "key")}
        self.switch(cert=self.old, key=self.old)

    def switch(self, **files: Path) -> None:
        self._count += 1
        (folder := self._place / str(self._count)).mkdir()
        for name, source in files.items():
            (folder / name).write_bytes(source.read_bytes())
            os.utime(folder / name, (0, 0))
        (self._place / "next").symlink_to(folder)
        (self._place / "next").replace(self._place / "current")


def connect(port: int, trusted: Path) -> closing[http.client.HTTPSConnection]:
    context = ssl.create_default_context(cafile=trusted)
    return closing(http.client.HTTPSConnection("127.0.0.1", port, timeout=PATIENCE_S, context=context))


def is_alive(connection: http.client.HTTPSConnection) -> bool:
    connection.request("GET", "/healthz")
    return b"ok" in connection.getresponse().read()


def presents(port: int, certificate: Path) -> bool:
    with connect(port, certificate) as connection:
        try:
            return is_alive(connection)
        except ssl.SSLCertVerificationError:
            return False


@pytest.mark.full
@pytest.mark.parametrize(("engine", "workers"), [("sqlite", 2), ("local", 1)])
def test_only_a_matching_pair_replaces_the_old_one(
    start_server: StartServer, tmp_path: Path, engine: str, workers: int
) -> None:
    mount, metrics_port = Mount(tmp_path), free_port()
    settings = mount.settings | {"metadata.engine": engine, "server.workers": workers}
    settings |= {"observability.metrics_bind": f"127.0.0.1:{metrics_port}", "server.log_level": "info"}
    server = start_server(*(f"--{name}={value}" for name, value in settings.items()), scheme="https")
    assert eventually(lambda: len(server.worker_pids()) == workers)

    def all_log(text: str) -> bool:
        return eventually(lambda: server.log().count(text) >= 1 + workers)

    mount.switch(cert=mount.new)
    assert all_log("No such file")
    mount.switch(cert=mount.new, key=mount.old)
    assert all_log("do not work together")
    assert presents(server.port, mount.old)
    killed = set(server.worker_pids())
    for pid in killed:
        os.kill(pid, signal.SIGKILL)
    assert eventually(lambda: len(set(server.worker_pids()) - killed) == workers)

    with connect(server.port, mount.old) as lasting:
        assert is_alive(lasting)
        mount.switch(cert=mount.new, key=mount.new)
        assert all_log("certificate.renewed")
        assert is_alive(lasting)
    assert eventually(lambda: all(presents(port, mount.new) for port in [server.port, metrics_port] * 10))


def test_a_waiting_node_presents_the_renewed_certificate(tmp_path: Path) -> None:
    mount, port = Mount(tmp_path), free_port()
    with closing(Placeholder(load_config(mount.settings | {"server.port": str(port)}, environ={}))) as placeholder:
        placeholder.open()
        assert not presents(port, mount.new)
        mount.switch(cert=mount.new, key=mount.new)
        assert presents(port, mount.new)


def test_the_error_says_which_file_is_wrong(tmp_path: Path) -> None:
    mount, cert_file, key_file = Mount(tmp_path), tmp_path / "cert", tmp_path / "key"
    key, begin, rest = mount.old.read_bytes().partition(b"-----BEGIN CERTIFICATE")
    cert = begin + rest
    for cert_data, key_data, cause in (
        (key, cert, "the first holds no"),
        (ssl.PEM_cert_to_DER_cert(cert.decode()), key, "the first holds no"),
        (cert + cert[:200], key, "the first holds no"),
        (cert, b"", "the second holds no"),
        (cert.decode().encode("utf-16"), key[:100], "the second holds no"),
        (cert, mount.new.read_bytes(), "the key belongs to another certificate"),
    ):
        cert_file.write_bytes(cert_data)
        key_file.write_bytes(key_data)
        with pytest.raises(ConfigError, match=cause):
            Certificate(str(cert_file), str(key_file))
