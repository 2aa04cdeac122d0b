"""Tests that `pytest tests/api/s3` runs against the store that BLEEPSTORE_ENDPOINT names, and leaves it unchanged."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from tests import ROOT
from tests.api.s3 import raw
from tests.api.s3.endpoint import ACCESS_KEY, PREFIX, REGION, SECRET_KEY, URL, Endpoint, Secret, Unusable
from tests.api.s3.naming import fresh_name
from tests.conftest import StartServer
from tests.support import engines, nowhere, storages
from tests.support.servers import PASSED_ON, RunningServer, boto_client
from tests.system.server.certificates import self_signed

pytestmark = [
    pytest.mark.needs_sqlite,
    pytest.mark.skipif(
        storages.VARIABLE in os.environ or engines.VARIABLE in os.environ,
        reason="the same on every backend and engine",
    ),
]

# Bucket names that tests use on their own servers, and one that looks like a bucket of another run.
FOREIGN = ("abc", "a.b", "absent-bucket", "region", f"{PREFIX}00000000-test-0000")
PART = (
    "buckets/test_buckets.py",
    "objects/test_object_lock.py",
    "buckets/test_versioning_http.py",
    "objects/test_uploads_http.py",
)


def variables(server: RunningServer) -> dict[str, str]:
    return {URL: server.endpoint, ACCESS_KEY: server.access_key, SECRET_KEY: server.secret_key}


def run_pytest(tmp_path: Path, environ: dict[str, str], *arguments: str) -> tuple[int, str]:
    """Return the exit code and all output."""
    kept = {name: os.environ[name] for name in PASSED_ON if name in os.environ}
    command = [sys.executable, "-m", "pytest", "-p", "no:cacheprovider", f"--basetemp={tmp_path / 'run'}", *arguments]
    done = subprocess.run(command, cwd=ROOT, env=kept | environ, capture_output=True, text=True, check=False)
    return done.returncode, done.stdout + done.stderr


def contents(s3: Any) -> dict[str, Any]:
    """Return all buckets with their dates, versions and grants."""
    return {
        each["Name"]: (
            each["CreationDate"],
            s3.list_object_versions(Bucket=each["Name"]).get("Versions"),
            s3.get_bucket_acl(Bucket=each["Name"])["Grants"],
        )
        for each in s3.list_buckets()["Buckets"]
    }


@pytest.mark.timeout(900)
@pytest.mark.parametrize(
    ("files", "scheme", "region", "passed_min"),
    [
        pytest.param(PART, "http", "us-east-1", 50, marks=pytest.mark.full, id="part"),
        pytest.param(("",), "https", "eu-west-3", 480, marks=pytest.mark.full, id="all with TLS in another region"),
    ],
)
def test_run_against_an_external_endpoint_leaves_the_store_unchanged(
    start_server: StartServer, tmp_path: Path, files: tuple[str, ...], scheme: str, region: str, passed_min: int
) -> None:
    pem = str(self_signed(tmp_path))
    tls = ("--server.tls.cert_file", pem, "--server.tls.key_file", pem) if scheme == "https" else ()
    server = start_server("--server.region", region, *tls, scheme=scheme)
    url = f"{scheme}://localhost:{server.port}"
    s3 = boto_client(url, server.access_key, server.secret_key, verify=pem, region=region)
    for name in FOREIGN:
        s3.create_bucket(Bucket=name)
        s3.put_object(Bucket=name, Key="k", Body=b"foreign")
    before, logged = contents(s3), len(server.log())

    environ = variables(server) | {URL: url, REGION: region, "SSL_CERT_FILE": pem}
    status, output = run_pytest(tmp_path, environ, *(f"tests/api/s3/{name}" for name in files))

    assert status == 0, output
    counts = {what: int(count) for count, what in re.findall(r"(\d+) (passed|skipped|deselected)", output)}
    assert counts["passed"] >= passed_min
    assert counts.keys() == {"passed", "skipped", "deselected"}
    assert server.secret_key not in output
    (prefix,) = re.findall(r"buckets (\S+)\*", output)
    # The last request before the run may be logged after `logged` was measured.
    named = re.findall(r"operation=(\w+) bucket=(\S+)", server.log()[logged:])
    assert len(named) > passed_min
    assert [name for _, name in named[1:] if not name.startswith(prefix)] == []
    assert contents(s3) == before
    assert not list((tmp_path / "run").rglob("*.log")), "a server was started"


@pytest.mark.full
def test_wrong_credentials_give_one_error_and_are_ignored_with_other_test_directories(
    shared_server: StartServer, tmp_path: Path
) -> None:
    environ = variables(shared_server(workers=2)) | {SECRET_KEY: "a-mistyped-secret"}
    status, output = run_pytest(tmp_path, environ, "tests/api/s3")
    (line,) = output.strip().splitlines()
    assert status == pytest.ExitCode.USAGE_ERROR
    assert "SignatureDoesNotMatch" in line
    assert "a-mistyped-secret" not in line
    both = ("tests/api/s3/buckets/test_versioning_http.py", "tests/api/conformance/test_table.py")
    status, output = run_pytest(tmp_path, environ, *both)
    assert status == 0, output


@pytest.mark.parametrize(
    ("changed", "message"),
    [
        ({SECRET_KEY: ""}, f"set {SECRET_KEY} too"),
        ({SECRET_KEY: "hidden"}, "403 SignatureDoesNotMatch"),
        ({ACCESS_KEY: "nobody"}, "403 InvalidAccessKeyId"),
        ({REGION: "eu-west-3"}, "400 AuthorizationHeaderMalformed"),
        ({URL: "ADDRESS"}, "must be http"),
        ({URL: "http://ADDRESS/bucket"}, "must be http"),
        ({URL: "http://ADDRESS:port"}, "must be http"),
        ({URL: "http://user:hidden@ADDRESS"}, "must be http"),
        ({URL: "http://ADDRESS"}, "cannot reach http://127.0.0.1"),
    ],
)
def test_an_unusable_endpoint_is_explained(
    shared_server: StartServer, monkeypatch: pytest.MonkeyPatch, changed: dict[str, str], message: str
) -> None:
    for name, value in (variables(shared_server(workers=2)) | {REGION: ""} | changed).items():
        monkeypatch.setenv(name, value.replace("ADDRESS", nowhere.ADDRESS))
    with pytest.raises(Unusable, match=message) as caught:
        Endpoint.from_environment().probe()
    assert "hidden" not in str(caught.value)


def test_endpoint_guard_skips_tests_that_send_harmful_requests(shared_server: StartServer) -> None:
    server = shared_server(workers=2)
    foreign, s3 = fresh_name(), server.client()
    s3.create_bucket(Bucket=foreign)
    endpoint = Endpoint(server.endpoint, server.access_key, Secret(server.secret_key), "us-east-1")
    assert server.secret_key not in repr(endpoint)
    with endpoint.guarded():
        own = fresh_name()
        s3.create_bucket(Bucket=own)
        s3.put_bucket_versioning(Bucket=own, VersioningConfiguration={"Status": "Enabled"})
        s3.put_object(Bucket=own, Key="k", Body=b"x")
        s3.delete_object(Bucket=own, Key="k")
        s3.create_multipart_upload(Bucket=own, Key="k")
        for harmful in (
            lambda: s3.delete_bucket(Bucket=foreign),
            lambda: raw.request(endpoint, "DELETE", f"/{own}/%2E%2E/{foreign}"),
            lambda: raw.request(endpoint, "POST", "/"),
            lambda: s3.create_bucket(Bucket=fresh_name(), ObjectLockEnabledForBucket=True),
            lambda: s3.put_object_lock_configuration(Bucket=own),
            lambda: endpoint.port,
            lambda: endpoint.restart,
        ):
            with pytest.raises(pytest.skip.Exception):
                harmful()
        assert endpoint.remove(s3, endpoint.created) == []
    assert s3.list_buckets(Prefix=endpoint.prefix)["Buckets"] == []
    s3.head_bucket(Bucket=foreign)
