"""`mc replicate` and `bleepstore admin replication` between two servers, and a target with TLS."""

from __future__ import annotations

import json
import re
import subprocess
import sys
from pathlib import Path

from tests.clients.tools.conftest import tls_flags
from tests.clients.tools.mc import Mc
from tests.conftest import StartServer
from tests.support.comparer import assert_alike
from tests.support.components import require_mc
from tests.support.replication import Site, listing, put_rules, rule, settings, versioned
from tests.support.waiting import PATIENCE_S, eventually


def test_mc_adds_follows_resyncs_and_removes_rules(start_server: StartServer, tmp_path: Path) -> None:
    here, there = (Site(start_server(environ=settings())) for _ in range(2))
    command = [require_mc(), "--config-dir", str(tmp_path / "config"), "--no-color"]
    mc = Mc(command, tmp_path, here.server).by(here.server.access_key, here.server.secret_key)
    source, first, second = versioned(here.s3), versioned(there.s3), versioned(there.s3)
    url = there.server.endpoint.replace("//", f"//{there.server.access_key}:{there.server.secret_key}@")
    at = f"b/{source}"
    existing = here.s3.put_object(Bucket=source, Key="existing", Body=b"1")["VersionId"]

    mc("replicate", "add", at, "--remote-bucket", f"{url}/{first}", "--priority", "1", "--id", "one")
    tagged = ("--tags", "a=b&c=d", "--replicate", "existing-objects")
    mc("replicate", "add", at, "--remote-bucket", f"{url}/{second}", "--priority", "2", "--id", "two", *tagged)
    here.s3.put_object(Bucket=source, Key="new", Body=b"22", Tagging="a=b&c=d")
    here.settle(source)
    assert [len(listing(there.s3, each)) for each in (first, second)] == [2, 1]
    assert f"{there.server.port}/{first}" in mc("replicate", "ls", at)
    assert eventually(lambda: re.search(r"Replicated: +2 objects", mc("replicate", "status", at)))
    assert "COMPLETED" in mc("stat", f"{at}/new")

    mc("replicate", "update", at, "--id", "one", "--remote-bucket", f"{url}/{first}")
    mc("replicate", "rm", at, "--id", "two")
    (target,) = here.admin.ask("GET", f"/admin/buckets/{source}/targets").body["targets"]
    marker = here.s3.delete_object(Bucket=source, Key="new")["VersionId"]  # only a resync notices its loss
    here.settle(source)
    there.s3.delete_object(Bucket=first, Key="new", VersionId=marker)
    mc("replicate", "resync", "start", at, "--remote-bucket", target["arn"])
    here.settle(source)
    (resync,) = json.loads(mc("--json", "replicate", "resync", "status", at))["resyncInfo"]["target"]
    assert (resync["resyncStatus"], resync["replicationCount"]) == ("Completed", 1)
    assert "Completed" in mc("replicate", "resync", "status", at, "--remote-bucket", target["arn"])

    mc("rm", "--version-id", existing, f"{at}/existing")
    here.settle(source)
    assert_alike(here.s3, source, there.s3, first)
    mc("replicate", "rm", at, "--all", "--force")
    assert here.status(source) == []


def test_the_admin_commands_manage_a_target(start_server: StartServer) -> None:
    here = Site(start_server(environ=settings()))
    source, replica = versioned(here.s3), versioned(here.s3)

    def admin(*words: str, stdin: str = "") -> str:
        command = [sys.executable, "-m", "bleepstore", "admin", "replication", *words]
        done = subprocess.run(
            command,
            env=here.server.environment(),
            input=stdin,
            capture_output=True,
            text=True,
            timeout=PATIENCE_S,
            check=False,
        )
        assert done.returncode == 0, done.stderr
        return done.stdout

    words = ("add-target", source, f"{here.server.endpoint}/{replica}", "--target-key", here.server.access_key)
    arn = json.loads(admin(*words, "--json", stdin=here.server.secret_key))["arn"]
    moved = [word.replace("127.0.0.1", "localhost") for word in words]
    assert arn in admin(*moved, "--replaces", arn, stdin=here.server.secret_key)
    assert arn in admin("targets", source)
    put_rules(here.s3, source, rule(arn))
    here.s3.put_object(Bucket=source, Key="k")
    here.settle(source)
    admin("resync", source)
    here.settle(source)
    assert "1 versions checked, 0 sent, 0 failed; ended" in admin("status")
    assert_alike(here.s3, source, here.s3, replica)
    here.s3.delete_bucket_replication(Bucket=source)
    admin("remove-target", source, arn)
    assert arn not in admin("targets", source)


def test_a_target_with_tls_must_have_a_trusted_certificate(start_server: StartServer, certificate: Path) -> None:
    there = Site(start_server(*tls_flags(certificate), scheme="https"))
    there.s3 = there.server.client(verify=str(certificate))
    wary = Site(start_server(environ=settings()))
    refused = wary.ask_for_target(versioned(wary.s3), there, versioned(there.s3))
    assert "CERTIFICATE_VERIFY_FAILED" in refused.body["message"]
    here = Site(start_server(environ=settings(SSL_CERT_FILE=str(certificate))))
    source, replica = here.pair(there)
    for size_bytes in (1, 20 << 20):  # the second fills the socket's buffer
        here.s3.put_object(Bucket=source, Key="k", Body=bytes(size_bytes))
    here.settle(source)
    assert_alike(here.s3, source, there.s3, replica)
