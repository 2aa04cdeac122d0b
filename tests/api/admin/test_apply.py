"""`bleepstore admin apply`: applying a file of policies, users and access keys to a real server repeatedly."""

from __future__ import annotations

import json
from itertools import count
from pathlib import Path
from types import SimpleNamespace

import pytest
from botocore.exceptions import ClientError

from bleepstore.runtime import back_off
from tests.api.admin.api import Admin, Keys
from tests.api.admin.conftest import TOKEN, Run, client_of
from tests.support.ports import free_port
from tests.support.servers import RunningServer

pytestmark = pytest.mark.full

SECRET = "secret-of-the-file"
POLICY = """
  - name: {name}
    document:
      Version: 2012-10-17
      Statement: [{{Effect: Allow, Action: "s3:*", Resource: ["arn:aws:s3:::{name}", "arn:aws:s3:::{name}/*"]}}]
"""


def file_of(name: str, policies: str, *, secret: str = SECRET, more: str = "") -> str:
    return (
        f"policies:{POLICY.format(name=name)}\n"
        f"users:\n  - {{name: {name}, policies: [{policies}]}}\n"
        f"keys:\n  - {{access_key: {name}-key, user: {name}, secret_key: {secret}{more}}}\n"
    )


def rows(text: str) -> list[tuple[str, str]]:
    return [(each["kind"], each["change"]) for each in json.loads(text)]


def test_apply_creates_the_declared_identities_and_is_idempotent(
    run: Run,
    administered: RunningServer,
    name: str,
    tmp_path: Path,
) -> None:
    (tmp_path / "users.yaml").write_text(file_of(name, name), encoding="utf-8-sig", newline="\r\n")
    first = run("apply", "users.yaml", "--json")
    assert (first.status, rows(first.out)) == (
        0,
        [("policy", "created"), ("user", "created"), ("key", f"created for {name}")],
    )
    s3 = client_of(administered, Keys(f"{name}-key", SECRET))
    s3.create_bucket(Bucket=name)
    with pytest.raises(ClientError, match="AccessDenied"):
        s3.create_bucket(Bucket=f"{name}-other")
    assert rows(run("apply", "users.yaml", "--json").out) == []
    assert s3.list_objects_v2(Bucket=name)["KeyCount"] == 0


def test_apply_updates_policies_and_keys_but_leaves_a_user_disabled(
    run: Run,
    administered: RunningServer,
    admin: Admin,
    name: str,
    tmp_path: Path,
) -> None:
    file = tmp_path / "users.yaml"
    file.write_text(file_of(name, f"{name}, readwrite"))
    assert run("apply", "users.yaml").status == 0
    client_of(administered, Keys(f"{name}-key", SECRET)).create_bucket(Bucket=name)
    assert run("users", "disable", name).status == 0
    (tmp_path / "secret").write_text("another-secret\n")
    text = file_of(
        name, f"readonly, {name}", more=', policy: {Statement: {Effect: Deny, Action: "s3:Put*", Resource: "*"}}'
    )
    file.write_text(text.replace(f"secret_key: {SECRET}", "secret_key_file: secret"))
    assert run("apply", "users.yaml").status == 0
    user = admin.ask("GET", f"/admin/users/{name}").body
    assert sorted(user["policies"]) == sorted(["readonly", name])
    assert user["enabled"] is False, "whoever was locked out stays so"
    assert run("users", "enable", name).status == 0
    with pytest.raises(ClientError, match="AccessDenied"):
        client_of(administered, Keys(f"{name}-key", "another-secret")).put_object(Bucket=name, Key="k")


def test_a_refused_entry_prevents_all_changes(run: Run, name: str, tmp_path: Path) -> None:
    (tmp_path / "users.yaml").write_text(file_of(name, "no-such-policy"))
    done = run("apply", "users.yaml", "--json")
    assert (done.status, rows(done.out)) == (1, [])
    assert "users.yaml, line 8: users[0].policies: Policy no-such-policy" in done.err
    assert run("policies", "show", name).status == 1


def test_apply_does_not_reassign_another_users_key(run: Run, name: str, tmp_path: Path) -> None:
    (tmp_path / "users.yaml").write_text(file_of(name, "readonly"))
    assert run("apply", "users.yaml").status == 0
    run("users", "add", f"{name}-2")
    (tmp_path / "users.yaml").write_text(f"keys: [{{access_key: {name}-key, user: {name}-2, secret_key: {SECRET}}}]")
    done = run("apply", "users.yaml")
    assert done.status == 1
    assert f"the access key {name}-key belongs to {name}, not to {name}-2" in done.err


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("user: []", "user is unknown; did you mean users?"),
        ("users: ann", "users has to be a list"),
        ("users: [ann]", "expected a mapping with name, policies"),
        ("users: [{name: ann, polices: []}]", "polices is unknown; did you mean policies?"),
        ("users: [{name: ann, policies: readwrite}]", "policies has to be a list"),
        ("users: [{policies: []}]", "name is missing"),
        ("keys: [{access_key: a, user: ann}]", "give either secret_key or secret_key_file"),
        ("keys: [{access_key: a, user: ann, secret_key_file: /no/such}]", "/no/such"),
        ("policies: [{name: a}]", "document is missing in a"),
        ("buckets: [{name: abc, lifecycle: {Rules: [{Filter: {Prefx: a}}]}}]", "Rules[0].Filter.Prefx: Prefx is"),
        ("buckets: [{name: abc, lifecycle: {Rules: [{Prefix: 1.10}]}}]", "put it in quotes"),
        ("buckets: [{name: abc},\n {name: abc}]", "line 7: buckets[1]: abc is given twice"),
        ("buckets: [{name: abc, seed: absent}]", "absent: No such file"),
        ("buckets: [{name: abc, seed: .}]", "users.yaml would become an object"),
        ("[]: [", "is not valid YAML"),
    ],
)
def test_an_invalid_file_is_rejected_with_the_reason_and_changes_nothing(
    run: Run, admin: Admin, name: str, text: str, reason: str, tmp_path: Path
) -> None:
    """The file begins with a valid entry, which must not be applied either."""
    valid = f"users: [{{name: {name}}}]\n" if text.startswith("policies") else f"policies:{POLICY.format(name=name)}"
    (tmp_path / "users.yaml").write_text(valid + text)
    done = run("apply", "users.yaml")
    assert (done.status, done.out) == (2, "")
    assert reason in done.err
    assert [admin.ask("GET", f"/admin/{kind}/{name}").status for kind in ("policies", "users")] == [404, 404]


def test_apply_waits_for_a_server_that_is_still_starting(
    run: Run, name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The Helm chart's Job relies on this, because it starts at the same time as the server's pod."""
    port = free_port()
    environ = {"BLEEPSTORE_SERVER_ADMIN_BIND": f"127.0.0.1:{port}", "BLEEPSTORE_AUTH_ADMIN_TOKEN": TOKEN}
    late = RunningServer(tmp_path / "late", environ=environ)
    (tmp_path / "users.yaml").write_text(file_of(name, "readonly"))
    url = f"http://127.0.0.1:{port}"
    assert run("apply", "users.yaml", "--endpoint-url", url).status == 1
    # The server starts during the command's first pause. Each reading advances the clock by one second.
    clock = SimpleNamespace(monotonic=count().__next__, sleep=lambda _: late.process or late.start())
    monkeypatch.setattr(back_off, "time", clock)
    monkeypatch.setattr(back_off, "runtime", clock)
    try:
        done = run("apply", "users.yaml", "--endpoint-url", url, "--wait", "60")
        assert (done.status, done.err) == (0, "")
    finally:
        late.kill9()
