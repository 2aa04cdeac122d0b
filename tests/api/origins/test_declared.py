"""A bucket's `origin` in a state file."""

import json
import socket

import pytest

from tests.api.origins.states import apply, dumped
from tests.support.commands import command
from tests.support.origins import Attached, with_origins, write_files
from tests.support.waiting import wait_until

pytestmark = pytest.mark.full

FILES = {"a.txt": b"first"}
PHOTOS = {"name": "photos", "origin": {"name": "nas", "copy": "on-read", "scan_every_s": 0}}


@pytest.fixture
def environ(tmp_path):
    return with_origins(nas=write_files(tmp_path / "nas", FILES), empty=write_files(tmp_path / "empty", {}))


def test_one_file_holds_from_attach_to_detach(start_server, environ):
    bucket = Attached(server := start_server(environ=environ), "photos")
    assert "created" in apply(server, [PHOTOS])
    bucket.wait_for(lambda status: status["state"] == "following")
    assert "photos" not in apply(server, [PHOTOS | {"origin": {"name": "nas"}}])
    assert dumped(server) == [PHOTOS]
    assert "cannot remove an origin" in apply(server, [PHOTOS | {"origin": None}], status=2)
    assert "with the origin nas" in apply(server, [PHOTOS | {"origin": {"name": "empty"}}], status=1)
    for action in ("scan", "take-over", "detach"):
        bucket.run(action)
        assert "photos" not in apply(server, [PHOTOS], "--prune")
    assert dumped(server) == [{"name": "photos"}]
    bucket.assert_serves(FILES)


def test_pruning_resets_the_options_and_keeps_the_origin(start_server, environ):
    server = start_server(environ=environ)
    apply(server, [{"name": "abc", "origin": {"name": "empty", "copy": "all", "scan_every_s": 5}}])
    assert "origin changed" in apply(server, [{"name": "abc", "origin": {"name": "empty"}}], "--prune")
    apply(server, [{"name": "abc"}], "--prune")
    assert "kept, because it has an origin" in apply(server, [], "--prune")
    assert dumped(server) == [{"name": "abc", "origin": {"name": "empty", "copy": "never"}}]


def test_a_conflict_or_a_dry_run_changes_nothing_and_reads_no_origin(start_server):
    with socket.create_server(("127.0.0.1", 0)) as service:
        section = {"bucket": "abc", "endpoint_url": f"http://127.0.0.1:{service.getsockname()[1]}"}
        server = start_server(environ=with_origins(nas={"backend": "aws", "anonymous": True, "aws": section}))
        assert "created" in apply(server, [PHOTOS], "--dry-run")
        rules = {"Rules": [{"Status": "Enabled", "Filter": {}, "Expiration": {"Days": 1}}]}
        for key, value in {"versioning": True, "object_lock": True, "lifecycle": rules, "seed": "."}.items():
            output = apply(server, [{"name": "other"}, PHOTOS | {key: value}], status=2 if key == "seed" else 1)
            assert "origin" in output.partition(f"buckets[1].{key}")[2], output
        assert "no origin named typo" in apply(server, [PHOTOS | {"origin": {"name": "typo"}}], status=1)
        assert dumped(server) == []
        service.setblocking(False)
        with pytest.raises(BlockingIOError):
            service.accept()


def test_an_administrator_of_users_cannot_attach(start_server, environ, tmp_path):
    allowed = {"Statement": [{"Effect": "Allow", "Action": ["admin:GetUser", "admin:ServerInfo"], "Resource": "*"}]}
    key = {"access_key": "ann", "secret_key": "the-secret-of-ann"}
    state = {"users": [{"name": "ann", "inline_policies": {"own": allowed}}], "keys": [{"user": "ann", **key}]}
    (file := tmp_path / "users.json").write_text(json.dumps(state))
    command(server := start_server(environ=environ), "admin", "apply", file)
    as_ann = {f"BLEEPSTORE_AUTH_{name.upper()}": value for name, value in key.items()}
    assert "Only the root user" in apply(server, [PHOTOS], status=1, **as_ann)


@pytest.mark.parametrize("engine", ["sqlite", "memory"])
def test_the_file_applies_at_the_start_and_may_configure_the_flags_bucket(start_server, environ, tmp_path, engine):
    buckets = [{"name": "flag", "origin": {"name": "flag", "copy": "all"}, "tags": {"a": "b"}}, PHOTOS]
    (file := tmp_path / "state.json").write_text(json.dumps({"buckets": buckets}))
    flags = ["--origin", f"flag={tmp_path}/nas", "--server.default_buckets", "flag", "--server.state_file", str(file)]
    server = start_server(*flags, "--metadata.engine", engine, "--storage.backend", engine, environ=environ)
    wait_until(lambda: "state.applied" in server.log(), "the state")
    assert dumped(server) == buckets
    Attached(server, "flag").wait_for(lambda status: status["state"] == "following")
