"""`bleepstore presign --user` signs with the key of a user who is stored in the metadata."""

from __future__ import annotations

import urllib.request
from urllib.parse import parse_qs, urlsplit

import pytest

from tests.api.admin.api import Admin
from tests.api.admin.conftest import user_with
from tests.conftest import StartServer
from tests.support import commands
from tests.support.commands import admin_request, command
from tests.support.servers import RunningServer
from tests.support.waiting import PATIENCE_S

READING = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "s3:GetObject", "Resource": "*"}]}


def presign(server: RunningServer, name: str, *flags: str, status: int = 0) -> tuple[str, str]:
    return command(server, "presign", "GET", name, "k", "--user", name, *flags, status=status)


def signer_of(url: str) -> str:
    return parse_qs(urlsplit(url).query)["X-Amz-Credential"][0].partition("/")[0]


def test_the_least_restricted_working_key_signs(administered: RunningServer, admin: Admin, name: str) -> None:
    administered.client().create_bucket(Bucket=name)
    administered.client().put_object(Bucket=name, Key="k", Body=b"shared")
    disabled = user_with(admin, name, "readonly").access_key
    assert admin.ask("PATCH", f"/admin/credentials/{disabled}", {"enabled": False}).status == 200
    for fields in ({"policy": READING}, {"expires": "2099-01-01T00:00:00Z"}, {}):
        best = admin.ask("POST", "/admin/credentials", {"user": name, **fields}).body["access_key"]
    url, errors = presign(administered, name)
    assert (signer_of(url), errors) == (best, "")
    with urllib.request.urlopen(url.strip(), timeout=PATIENCE_S) as response:
        assert response.read() == b"shared"


@pytest.mark.full
def test_a_key_that_restricts_the_url_gives_a_warning(administered: RunningServer, admin: Admin, name: str) -> None:
    admin.ask("POST", "/admin/users", {"name": name})
    key = admin.ask("POST", "/admin/credentials", {"user": name, "policy": READING}).body["access_key"]
    command(administered, "admin", "keys", "change", key, "--expires", "1d")
    url, errors = presign(administered, name, "--expires", "7d")
    assert signer_of(url) == key
    assert "restricted by a policy" in errors
    assert "the URL stops working at" in errors


@pytest.mark.full
def test_each_refusal_names_its_cause(administered: RunningServer, admin: Admin, name: str) -> None:
    assert f"there is no user {name}" in presign(administered, name, status=2)[1]
    admin.ask("POST", "/admin/users", {"name": name})
    assert "has no working access key" in presign(administered, name, status=2)[1]
    admin.ask("POST", "/admin/credentials", {"user": name})
    admin.ask("PATCH", f"/admin/users/{name}", {"enabled": False})
    assert "is disabled" in presign(administered, name, status=2)[1]


@pytest.mark.full
def test_presigning_never_changes_the_passphrase_of_the_identity_key(start_server: StartServer) -> None:
    server = start_server(environ=commands.administered(BLEEPSTORE_AUTH_IDENTITY_KEY="the-passphrase-in-use"))
    admin_request(server, "POST", "users", body={"name": "ann"})
    key = admin_request(server, "POST", "credentials", body={"user": "ann"})["access_key"]
    planned = ("--auth.identity_key", "the-next-passphrase", "--auth.former_identity_key", "the-passphrase-in-use")
    assert "cannot be read" in presign(server, "ann", *planned, status=2)[1]
    assert signer_of(presign(server, "ann")[0]) == key
