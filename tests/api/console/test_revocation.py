"""Logins, shared links and watches end with their key's secret or with its user's sessions, and do not come back."""

from __future__ import annotations

import html
import json
import re
import shlex
from contextlib import closing
from functools import partial

import pytest
import requests

from bleepstore.metadata.properties import KEY_EPOCHS
from tests.api.admin.api import Keys
from tests.api.console.site import ROOT, Client, ConsoleServer, at, hidden, settings, unique
from tests.api.iam.openid_provider import CLIENT, CLIENT_SECRET, CONFIGURATION, OpenIdProvider
from tests.api.s3.notified import heard, listening
from tests.support.identities import identities_of
from tests.support.jobs import allow, policy
from tests.support.servers import boto_client
from tests.support.waiting import wait_until

SECRET = "first-secret-0123456789"
KEY, USER = "credentials/{key}", "users/{user}"
ENDINGS = {
    "sessions revoked": [("DELETE", f"{USER}/sessions", None)],
    "old secret again": [("PATCH", KEY, {"secret_key": each}) for each in ("another-secret-0123", SECRET)],
    "key enabled again": [("PATCH", KEY, {"enabled": each}) for each in (False, True)],
    "user enabled again": [("PATCH", USER, {"enabled": each}) for each in (False, True)],
    "key created again": [("DELETE", KEY, None), ("POST", "credentials", "the key")],
}


def share(site, client, bucket, key="a"):
    """Return a link and its curl command."""
    page = client.post(at(bucket, "/share/link", key=key), server=site.server.endpoint).text
    return [html.unescape(each) for each in re.findall("<pre.*?>(.*?)</pre>", page, re.DOTALL)]


@pytest.mark.ci
@pytest.mark.parametrize("ending", ENDINGS)
def test_what_a_stored_key_began_ends_for_good(site, ending):
    bucket, user, keys = site.bucket({"a": b"1"}), site.user(allow("s3:*")).access_key, Keys(unique("key"), SECRET)
    created = {"user": user, **keys._asdict()}
    site.admin.ask("POST", "/admin/credentials", created)
    client = site.client(keys)
    link, presigned = share(site, client, bucket)[0], presign(site, keys, bucket)
    with listening(site.server, bucket, keys=keys) as watch:
        site.admin.ask("PATCH", f"/admin/credentials/{keys.access_key}", {"label": "harmless", "secret_key": SECRET})
        site.s3.put_object(Bucket=bucket, Key="before")
        assert (client.is_logged_in, requests.get(link).content, bool(next(heard(watch)))) == (True, b"1", True)
        for method, path, body in ENDINGS[ending]:
            target = f"/admin/{path.format(key=keys.access_key, user=user)}"
            assert site.admin.ask(method, target, created if body == "the key" else body).status < 300
        site.s3.put_object(Bucket=bucket, Key="after")
        assert (client.is_logged_in, requests.get(link).status_code, next(heard(watch), None)) == (False, 403, None)
    assert requests.get(presigned).ok
    assert requests.get(share(site, site.client(keys), bucket)[0]).ok


def presign(site, keys, bucket):
    return boto_client(site.server.endpoint, *keys).generate_presigned_url("get_object", {"Bucket": bucket, "Key": "a"})


def test_link_needs_its_token_and_has_only_the_present_rights_of_its_key(site):
    bucket, keys = site.bucket({"a": b"1"}), site.user(allow("s3:*"))
    link = share(site, site.client(keys), bucket)[0]
    assert [requests.get(each).status_code for each in (link, re.sub("&X-Amz-Sec[^&]*", "", link))] == [200, 403]
    site.admin.ask("PATCH", f"/admin/credentials/{keys.access_key}", {"policy": json.loads(policy(allow("s3:List*")))})
    assert requests.get(link).status_code == 403


def test_curl_command_of_a_link_can_be_pasted(site, root):
    key = "é'$(id)\\\x03\x15\r\n\x1b[201~"
    link, command = share(site, root, site.bucket({key: b"1"}), key)
    assert shlex.split(command)[-2:] == ["./é'$(id)______[201~", link]
    assert requests.get(link).content == b"1"


@pytest.mark.full
def test_what_a_configured_key_began_survives_a_restart_but_not_another_secret(start_server, tmp_path):
    site = ConsoleServer(server := start_server(environ=settings(tmp_path), workers=1))
    bucket, client = site.bucket({"a": b"1"}), site.client()
    link = share(site, client, bucket)[0]
    server.restart()
    assert (client.is_logged_in, requests.get(link).ok) == (True, True)
    for server.secret_key in ("another-secret-0123456789", ROOT.secret_key):
        with identities_of(server) as identities:
            epochs = partial(identities.metadata.note, KEY_EPOCHS.name)
            before = epochs()
            server.restart()
            wait_until(lambda: epochs() != before, "the worker to record the secret")  # noqa: B023 - called at once
        assert (client.is_logged_in, requests.get(link).ok) == (False, False)
    link = share(site, client := site.client(), bucket)[0]
    with listening(server, bucket) as watch:
        assert requests.get(link).ok
        site.admin.ask("DELETE", "/admin/users/root/sessions")
        server.client().put_object(Bucket=bucket, Key="after")
        assert (client.is_logged_in, requests.get(link).ok, next(heard(watch), None)) == (False, False, None)


@pytest.mark.full
def test_single_sign_on_and_its_links_end_with_a_revocation_or_a_deny_by_time_of_issue(start_site):
    def sign_on():
        client = Client(site.url)
        back = requests.get(client.get("/login/openid").headers["Location"], allow_redirects=False)
        client.get(back.headers["Location"].removeprefix(site.url))
        client.csrf = hidden(client.get("/").text)["csrf"]
        link = share(site, client, bucket)[0]
        assert requests.get(link).ok
        return client, link

    def deny_before(year):
        deny = allow("*", Effect="Deny", Condition={"DateLessThan": {"aws:TokenIssueTime": f"{year}-01-01T00:00:00Z"}})
        site.admin.ask("PUT", "/admin/policies/own", json.loads(policy(deny)))

    with closing(OpenIdProvider()) as provider:
        site = start_site(
            *("--auth.openid_config_url", provider.url + CONFIGURATION, "--auth.openid_client_id", CLIENT),
            *("--auth.openid_client_secret", CLIENT_SECRET),
        )
        bucket, provider.claims = site.bucket({"a": b"1"}), {"policy": "readwrite,own"}
        deny_before(2000)
        for _ in range(2):
            client, link = sign_on()
            site.admin.ask("DELETE", "/admin/users/openid%3Aall/sessions")
            assert (client.is_logged_in, requests.get(link).status_code) == (False, 403)
        client, link = sign_on()
    deny_before(2999)
    assert client.get(at(bucket, "/content", key="a")).status_code == requests.get(link).status_code == 403
