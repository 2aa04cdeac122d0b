"""Root's password may have spaces and any letters, as in MinIO."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import boto3
import pytest
import requests

from bleepstore.config import ConfigError, load_config
from tests.api.admin.api import Keys
from tests.api.console.site import Client
from tests.support.components import require_mc, require_python
from tests.support.grpc_client import connect
from tests.support.launchers import InImage
from tests.support.ports import free_port
from tests.support.servers import boto_client
from tests.support.waiting import PATIENCE_S

PASSWORD = "grüne  Wiese am 湖"


class WithPassword(InImage):
    def environment(self) -> dict[str, str]:
        ours = {name: value for name, value in super().environment().items() if "_SECRET_KEY" not in name}
        return ours | {"MINIO_ROOT_PASSWORD": self.secret_key}


def serving(tmp_path: Path, **environ: str) -> InImage:
    environ |= {"BLEEPSTORE_SERVER_ADMIN_BIND": f"127.0.0.1:{free_port()}"}
    server = WithPassword(tmp_path / "data", environ=environ, secret_key=PASSWORD)
    server.args = ["server", str(server.data_dir), "--address", f"127.0.0.1:{server.port}"]
    return server


def test_spaces_around_minios_variable_do_not_count_and_ours_refuses_them() -> None:
    assert load_config({}, {"MINIO_ROOT_PASSWORD": f" {PASSWORD} \n"}).auth.secret_key == PASSWORD
    with pytest.raises(ConfigError, match=r"BLEEPSTORE_AUTH_SECRET_KEY: .* without a space at either end"):
        load_config({}, {"BLEEPSTORE_AUTH_SECRET_KEY": f"{PASSWORD} "})


def test_bytes_that_are_not_utf8_are_refused() -> None:
    with pytest.raises(ConfigError, match="MINIO_ROOT_PASSWORD: expected text in UTF-8"):
        load_config({}, {"MINIO_ROOT_PASSWORD": "grüne-wiese".encode("latin-1").decode(errors="surrogateescape")})


@pytest.mark.ci
def test_every_kind_of_signature_and_the_login_work(tmp_path: Path) -> None:
    console = f"127.0.0.1:{free_port()}"
    with serving(tmp_path, MINIO_CONSOLE_ADDRESS=console).running() as server:
        server.client().create_bucket(Bucket="data")
        for version in ("s3v4", "s3"):
            s3 = server.client(signature_version=version)
            s3.put_object(Bucket="data", Key=version, Body=b"x")
            url = s3.generate_presigned_url("get_object", {"Bucket": "data", "Key": version})
            assert requests.get(url, timeout=PATIENCE_S).content == b"x"
            form = s3.generate_presigned_post("data", "form")
            assert requests.post(form["url"], form["fields"], files={"file": b"x"}, timeout=PATIENCE_S).ok
        sts = boto3.Session(server.access_key, PASSWORD).client("sts", "us-east-1", endpoint_url=server.endpoint)
        issued = sts.get_session_token()["Credentials"]
        keys = issued["AccessKeyId"], issued["SecretAccessKey"]
        boto_client(server.endpoint, *keys, token=issued["SessionToken"]).head_bucket(Bucket="data")
        browser = Client(f"http://{console}")
        assert browser.log_in(Keys(server.access_key, PASSWORD.replace("ü", "u"))).status_code == 403
        assert browser.log_in(Keys(server.access_key, PASSWORD)).status_code == 303
        assert browser.is_logged_in
        assert server.execute("admin", "users", "list").returncode == 0
        url = server.execute("presign", "get", "data", "s3").stdout.strip()
        assert requests.get(url, timeout=PATIENCE_S).content == b"x"


@pytest.mark.full
@pytest.mark.parametrize("is_ours", [False, True], ids=["real", "ours"])
def test_mc_manages_users_whose_keys_survive_a_change_of_the_password(tmp_path: Path, is_ours: bool) -> None:
    program = [sys.executable, "-m", "bleepstore.minio.mc"] if is_ours else [require_mc()]
    server = serving(tmp_path)

    def mc(*words: str) -> str:
        command, environ = [*program, "--config-dir", str(tmp_path / "mc"), *words], server.environment()
        return subprocess.run(command, env=environ, capture_output=True, text=True, check=True).stdout

    with server.running():
        mc("alias", "set", "store", server.endpoint, server.access_key, PASSWORD)
        mc("mb", "store/data")
        mc("cp", __file__, "store/data/k")  # the real client signs each chunk
        mc("admin", "user", "add", "store", "ann", "ann-secret-of-a-test")
        mc("admin", "policy", "attach", "store", "readwrite", "--user", "ann")
    server.secret_key, server.environ = "another password", {"BLEEPSTORE_AUTH_FORMER_IDENTITY_KEY": PASSWORD}
    with server.running():
        boto_client(server.endpoint, "ann", "ann-secret-of-a-test").head_object(Bucket="data", Key="k")


@pytest.mark.ci
def test_grpc_takes_the_password_as_binary_metadata(tmp_path: Path) -> None:
    grpc, port = require_python("grpc", "bleepstore[grpc]"), free_port()
    server = serving(tmp_path, BLEEPSTORE_SERVER_GRPC_BIND=f"127.0.0.1:{port}")
    with server.running(), connect(port, server.access_key, "") as client:
        with pytest.raises(grpc.RpcError, match="SignatureDoesNotMatch"):
            client.using({"x-secret-key-bin": b"\xff"}).call("CreateBucket", bucket="data")
        client.using({"x-secret-key-bin": PASSWORD.encode()}).call("CreateBucket", bucket="data")
