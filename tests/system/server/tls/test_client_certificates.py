"""`server.tls.client_ca_file`, as clients and our own commands meet it."""

from __future__ import annotations

import os
import signal
import socket
import ssl
import subprocess
import sys
from contextlib import closing, suppress
from pathlib import Path

import pytest
from botocore.exceptions import ClientError

from bleepstore.cli.healthcheck import healthcheck
from bleepstore.config import load_config
from bleepstore.server.placeholder import Placeholder
from tests.conftest import StartServer
from tests.support.client_certificates import MutualTls, status_of
from tests.support.commands import administered, command
from tests.support.components import require_python
from tests.support.namespaces import own_network
from tests.support.ports import free_port
from tests.support.servers import ACCESS_KEY, SECRET_KEY, RunningServer
from tests.support.waiting import PATIENCE_S, eventually

pytestmark = pytest.mark.full

AWS_KEYS = {"AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY, "AWS_DEFAULT_REGION": "us-east-1"}
REFUSED = {
    "": "requires a client certificate",
    "stranger": "does not trust the issuer",
    "expired": "has expired",
    "early": "not yet valid",
    "for-servers": "clientAuth",
}
VERSIONS = (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3)


class Returning:
    """A client that offers its previous TLS session with each connection."""

    def __init__(self, site: MutualTls, name: str, version: ssl.TLSVersion) -> None:
        self._ports, self._session = site.ports, None
        self._context = ssl.create_default_context(cafile=site.own)
        self._context.maximum_version = version
        self._context.set_alpn_protocols(["http/1.1", "h2"])
        if name:
            self._context.load_cert_chain(site.file(name))

    def enters(self, listener: str) -> bool:
        with (
            suppress(ssl.SSLError, ConnectionError),
            socket.create_connection(("127.0.0.1", self._ports[listener]), PATIENCE_S) as plain,
            self._context.wrap_socket(plain, server_hostname="127.0.0.1", session=self._session) as secure,
        ):
            if listener != "grpc":  # which speaks first
                secure.sendall(b"GET /healthz HTTP/1.1\r\nHost: h\r\n\r\n")
            if secure.recv(1_024):
                self._session = secure.session
                return True
        return False


@pytest.fixture(scope="module")
def site(shared_server: StartServer, tmp_path_factory: pytest.TempPathFactory) -> MutualTls:
    return MutualTls(tmp_path_factory.mktemp("certificates")).start(shared_server)


def test_only_a_valid_certificate_from_one_of_the_cas_is_admitted(site: MutualTls) -> None:
    assert site.admits("ann") == site.admits("bob") == {True}
    for name in REFUSED:
        assert site.admits(name) == {False}, name
        assert not site.curl(name, "s3", "/healthz", "--tls-max", "1.2"), name
    assert eventually(lambda: "tls.client_refused" in site.server.log())


def test_a_certificate_does_not_replace_a_signature(site: MutualTls) -> None:
    assert site.s3().list_buckets()
    with pytest.raises(ClientError, match="SignatureDoesNotMatch"):
        site.s3(secret_key="another").list_buckets()
    assert site.curl("ann", "s3", "/") == 403
    assert site.curl("ann", "admin", "/admin/status") == 401
    with site.channel("ann") as channel:
        assert status_of(channel, "/bleepstore.v1.ObjectStore/ListBuckets") in ("UNAUTHENTICATED", "PERMISSION_DENIED")


def test_only_metrics_and_probes_need_no_certificate(site: MutualTls) -> None:
    for listener in ("admin", "console", "website"):
        assert site.curl("ann", listener)
        assert not site.curl("", listener)
    statuses = [site.curl("", "metrics", path) for path in ("/metrics", "/readyz", "/", "/a/key", "/admin/status")]
    assert statuses == [200, 200, 404, 404, 404]
    for version in VERSIONS:
        scraper = Returning(site, "", version)
        assert scraper.enters("metrics")
        assert not scraper.enters("s3")


@pytest.mark.parametrize(("target", "status"), [("/readyz?local", 200), ("/readyz", 400), ("/a/key?local", 400)])
def test_plain_http_gets_at_most_one_health_response(site: MutualTls, target: str, status: int) -> None:
    with socket.create_connection(("127.0.0.1", site.server.port), PATIENCE_S) as plain, plain.makefile("rb") as file:
        plain.sendall(f"GET {target} HTTP/1.1\r\nHost: h\r\n\r\nGET / HTTP/1.1\r\nHost: h\r\n\r\n".encode())
        assert [int(each[:3]) for each in file.read().split(b"HTTP/1.1 ")[1:]] == [status]


def test_plain_http_from_another_address_gets_no_health_response(tmp_path: Path) -> None:
    own, other = "10.0.0.1", "10.0.0.2"
    flags = [f"--{name}={value}" for name, value in MutualTls(tmp_path).tls.items()]
    server = RunningServer(tmp_path / "data", args=flags, host=own, scheme="https")

    def status_for(source: str) -> int:
        with socket.create_connection((own, server.port), PATIENCE_S, (source, 0)) as plain:
            plain.sendall(b"GET /readyz?local HTTP/1.1\r\nHost: h\r\n\r\n")
            return int(plain.recv(12, socket.MSG_WAITALL)[-3:])

    with own_network(own, other):
        try:
            server.start()
            assert (status_for(own), status_for(other)) == (200, 400)
        finally:
            server.kill9()


@pytest.mark.parametrize("known", [0, 2, 3])
def test_healthcheck_needs_no_certificate_whatever_settings_it_sees(site: MutualTls, known: int) -> None:
    settings = dict(list(site.tls.items())[:known]) | {"server.port": str(site.server.port)}
    assert healthcheck(load_config(settings, {}), is_live=False) == 0


def test_a_waiting_node_follows_the_same_rules(tmp_path: Path) -> None:
    site = MutualTls(tmp_path)
    site.ports["s3"] = free_port()
    binds = {"server.port": str(site.ports["s3"]), "observability.metrics_bind": f"127.0.0.1:{site.ports['metrics']}"}
    config = load_config(site.tls | binds, {})
    with closing(Placeholder(config)) as placeholder:
        placeholder.open()
        assert [site.curl("ann"), site.curl(""), site.curl("", "metrics")] == [200, 0, 200]
        assert [healthcheck(config, is_live=True), healthcheck(config, is_live=False)] == [0, 1]


def test_a_removed_ca_stays_out(start_server: StartServer, tmp_path: Path) -> None:
    site = MutualTls(tmp_path).start(start_server)
    (tmp_path / "cas").write_text("")
    assert eventually(lambda: site.server.log().count("holds no certificate") >= 2)
    assert (site.admits("ann"), site.admits("")) == ({True}, {False})

    anns = [(Returning(site, "ann", version), listener) for version in VERSIONS for listener in ("s3", "grpc")]
    assert all(ann.enters(listener) for ann, listener in anns)
    with site.channel("ann") as lasting:
        assert status_of(lasting) == "OK"
        site.join("cas", "stranger-ca")
        assert eventually(lambda: site.admits("stranger") == {True})
        assert not any(ann.enters(listener) for ann, listener in anns)
        assert site.curl("", "metrics") == 200
        assert status_of(lasting) == "OK"
        os.kill(site.server.pid, signal.SIGHUP)
        assert eventually(lambda: site.server.log().count("grpc.started") == 2)
        assert eventually(lambda: site.admits("stranger") == {True})
        assert status_of(lasting) == "UNAVAILABLE"


def test_a_reload_turns_the_requirement_on_and_off(start_server: StartServer, tmp_path: Path) -> None:
    site, file = MutualTls(tmp_path), tmp_path / "config.yaml"
    cas = site.tls.pop("server.tls.client_ca_file")
    file.write_text("{}")
    site.start(start_server, f"--config={file}")
    for starts, path in enumerate((cas, ""), 2):
        file.write_text(f"server: {{tls: {{client_ca_file: '{path}'}}}}")
        os.kill(site.server.pid, signal.SIGHUP)
        assert eventually(lambda starts=starts: site.server.log().count("grpc.started") == starts)
        assert eventually(lambda path=path: site.admits("ann") == {True} and site.admits("") == {not path})


def test_a_reload_that_would_leave_grpc_open_is_refused(start_server: StartServer, tmp_path: Path) -> None:
    require_python("grpc_reflection", "bleepstore[grpc]")
    own, file = MutualTls(tmp_path).own, tmp_path / "config.yaml"
    file.write_text("{}")
    server = start_server(f"--config={file}", f"--server.grpc_bind=127.0.0.1:{free_port()}")
    file.write_text(f"server: {{tls: {{cert_file: {own}, key_file: {own}, client_ca_file: {own}}}}}")
    os.kill(server.pid, signal.SIGHUP)
    assert eventually(lambda: "gRPC was started without TLS" in server.log())


def test_an_intermediate_ca_can_be_trusted_with_or_without_its_root(start_server: StartServer, tmp_path: Path) -> None:
    site = MutualTls(tmp_path)
    for name in ("ann", "stranger"):
        site.issue(f"{name}-team", f"{name}-ca", is_ca=True)
        site.issue(f"{name}-member", f"{name}-team")
    site.join("chain", "ann-member", "ann-team")
    site.join("cas", "ann-ca", "stranger-team")
    site.start(start_server)
    assert site.admits("chain") == {True}
    assert site.admits("ann-member") == site.admits("stranger") == {False}
    assert site.admits("stranger-member") == {True}


def test_admin_presents_a_certificate_and_explains_a_refusal(site: MutualTls) -> None:
    command(site.server, "admin", "status", BLEEPSTORE_CLIENT_CERT_FILE=site.file("ann"))
    for name, cause in REFUSED.items():
        assert cause in command(site.server, "admin", "status", f"--client.cert_file={site.file(name)}", status=1)[1]


def test_migrate_presents_it_to_both_sides(site: MutualTls, start_server: StartServer, tmp_path: Path) -> None:
    source = MutualTls(tmp_path)
    source.join("cas", "ann-ca", site.file("ann-ca"))
    source.start(start_server).s3().create_bucket(Bucket="migrated")
    source.s3().put_object(Bucket="migrated", Key="k", Body=b"moved")
    words = "migrate", source.server.endpoint, f"--source-cert-file={source.own}", f"--journal={tmp_path}/journal"
    assert REFUSED[""] in command(site.server, *words, status=1, **AWS_KEYS)[1]
    command(site.server, *words, f"--client.cert_file={site.file('ann')}", **AWS_KEYS)
    assert site.s3().get_object(Bucket="migrated", Key="k")["Body"].read() == b"moved"


def test_replication_presents_it_and_follows_its_renewal(site: MutualTls, start_server: StartServer) -> None:
    environ = administered(SSL_CERT_FILE=site.own, BLEEPSTORE_CLIENT_CERT_FILE=site.join("renewed", "expired"))
    source = start_server(environ=environ)
    here, there = source.client(), site.s3()
    for s3, bucket in ((here, "photos"), (there, "replicas")):
        s3.create_bucket(Bucket=bucket)
        s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})

    def add_target() -> subprocess.CompletedProcess[str]:
        words = [sys.executable, "-m", "bleepstore", "admin", "replication", "add-target", "photos"]
        words += [f"{site.server.endpoint}/replicas", "--target-key", ACCESS_KEY]
        return subprocess.run(words, input=SECRET_KEY, env=source.environment(), capture_output=True, text=True)

    assert REFUSED["expired"] in add_target().stderr
    site.join("renewed", "ann")
    add_target().check_returncode()
    site.join("renewed", "expired")
    rule = {"Status": "Enabled", "Prefix": "", "Destination": {"Bucket": "arn:aws:s3:::replicas"}}
    here.put_bucket_replication(Bucket="photos", ReplicationConfiguration={"Role": "", "Rules": [rule]})
    here.put_object(Bucket="photos", Key="k", Body=bytes(1 << 20))
    assert eventually(lambda: REFUSED["expired"] in command(source, "admin", "replication", "status", "--json")[0])
    site.join("renewed", "bob")
    assert eventually(lambda: there.list_objects_v2(Bucket="replicas")["KeyCount"] == 1)


def test_the_aws_backend_and_backups_present_it(site: MutualTls, start_server: StartServer) -> None:
    for bucket in ("blobs", "backups"):
        site.s3().create_bucket(Bucket=bucket)
    gateway = start_server(
        environ=AWS_KEYS
        | {
            "AWS_CA_BUNDLE": site.own,
            "BLEEPSTORE_CLIENT_CERT_FILE": site.file("ann"),
            "BLEEPSTORE_STORAGE_BACKEND": "aws",
            "BLEEPSTORE_STORAGE_AWS_BUCKET": "blobs",
            "BLEEPSTORE_STORAGE_AWS_ENDPOINT_URL": site.server.endpoint,
            "BLEEPSTORE_STORAGE_AWS_USE_PATH_STYLE": "true",
        }
    )
    gateway.client().create_bucket(Bucket="photos")
    gateway.client().put_object(Bucket="photos", Key="k", Body=bytes(1 << 20))
    words = "backup", "s3://backups/a", "--endpoint-url", site.server.endpoint
    command(gateway, *words)
    assert REFUSED[""] in command(gateway, *words, "--list", "--client.cert_file=", status=1)[1]
