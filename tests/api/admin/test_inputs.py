"""The inputs of `bleepstore admin`, in every form in which a user may save them."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from tests.api.admin.api import Admin, Keys
from tests.api.admin.conftest import Run, client_of
from tests.support.saved_as import ENCODED, WAYS, saved_as
from tests.support.servers import RunningServer

pytestmark = pytest.mark.full

QUICK = ("notepad", "powershell", "pipe")
SECRET = "a secret of a test "
STATEMENT = {"Effect": "Allow", "Action": "s3:*", "Resource": ["*", "arn:aws:s3:::${aws:username}"], "Sid": "${HOME}"}
POLICY = {"Version": "2012-10-17", "Statement": [STATEMENT]}


@pytest.mark.parametrize("way", [way if way in QUICK else pytest.param(way, marks=pytest.mark.full) for way in WAYS])
def test_policies_and_secrets_are_read_correctly_however_they_are_saved(
    run: Run, admin: Admin, administered: RunningServer, name: str, tmp_path: Path, way: str
) -> None:
    with saved_as(way, json.dumps(POLICY, indent=1), tmp_path / "policy") as path:
        assert run("policies", "put", name, path).status == 0
        assert admin.ask("GET", f"/admin/policies/{name}").body["document"] == POLICY
        assert admin.ask("POST", "/admin/users", {"name": name, "policies": [name]}).status == 201
        options = ("--access-key", name, "--policy", path, "--secret-stdin")
        assert run("keys", "add", name, *options, stdin=ENCODED.get(way, str.encode)(f"{SECRET}\n")).status == 0
    with saved_as(way, f"{SECRET}\n", tmp_path / "secret") as secret:
        text = f"# keys\nkeys:\n  - {{access_key: {name}-2, user: {name}, secret_key_file: {secret}}}\n"
        with saved_as(way, text, tmp_path / "wanted") as path:
            assert run("apply", path).status == 0
    client_of(administered, Keys(name, SECRET.strip())).list_buckets()
    client_of(administered, Keys(f"{name}-2", SECRET)).list_buckets()  # applying a state file again must not change it


def test_apply_replaces_variables_everywhere_but_in_policies(
    run: Run, admin: Admin, administered: RunningServer, name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    key = {"access_key": "${WHO}", "user": "${WHO}", "secret_key": "${ITS_SECRET}", "policy": POLICY}
    policies, users = [{"name": "${WHO}", "document": POLICY}], [{"name": "${WHO}", "policies": ["${WHO}"]}]
    (tmp_path / "wanted.json").write_text(json.dumps({"policies": policies, "users": users, "keys": [key]}))
    monkeypatch.setenv("WHO", name)
    assert "keys[0].secret_key: the variable ITS_SECRET is not set" in run("apply", "wanted.json").err
    assert admin.ask("GET", f"/admin/users/{name}").status == 404
    monkeypatch.setenv("ITS_SECRET", SECRET)
    assert run("apply", "wanted.json").status == 0
    client_of(administered, Keys(name, SECRET)).list_buckets()
    assert admin.ask("GET", f"/admin/policies/{name}").body["document"] == POLICY
    assert admin.ask("GET", f"/admin/credentials/{name}").body["policy"] == POLICY


def test_a_policy_syntax_error_reports_the_line_and_column(run: Run, name: str) -> None:
    text = '\n\n{\n "Version": "2012-10-17"\n "Statement": []}\n'
    assert "line 5, column 2" in run("policies", "put", name, "-", stdin=text).err
    assert "line 5 column 2" in run("keys", "add", name, "--policy", "-", stdin=text).err
