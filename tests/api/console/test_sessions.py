"""Logging in and out, and what protects a session."""

from __future__ import annotations

import re

import flask
import pytest

from bleepstore.console.app import register_pages
from bleepstore.domain.errors import SlowDown
from bleepstore.s3.access.rate_limits import ADDRESS_LOGINS_PER_MIN, KEY_LOGINS_PER_MIN, LoginLimit
from tests.api.admin.api import Keys
from tests.api.console.site import ROOT, Client, at
from tests.support.jobs import allow
from tests.support.waiting import wait_until


def routes(bucket="any-bucket"):
    """Return the method and a path of every view that needs a login."""
    app = flask.Flask("routes", static_folder=None)
    register_pages(app)
    return [
        (method, re.sub(r"<any\((\w+).*?>", r"\1", rule.rule).replace("<bucket>", bucket))
        for rule in app.url_map.iter_rules()
        for method in rule.methods - {"HEAD", "OPTIONS"}
        if rule.rule not in ("/login", "/login/openid", "/oauth_callback")
    ]


def test_every_view_needs_a_login(site):
    places = {Client(site.url).request(method, path).headers["Location"].partition("?")[0] for method, path in routes()}
    assert places == {"/login"}


def test_every_change_needs_the_token_of_its_own_session(site, root):
    foreign = {"X-CSRF-Token": site.client().csrf}
    assert {
        root.request(method, path, headers=foreign).status_code for method, path in routes() if method != "GET"
    } == {403}
    for headers in ({}, {"X-CSRF-Token": root.csrf, "Sec-Fetch-Site": "same-site"}):
        assert root.request("POST", "/buckets", data={"name": "forged"}, headers=headers).status_code == 403
    assert Client(site.url).request("POST", "/login", data=ROOT._asdict()).status_code == 403


def test_user_without_permissions_sees_and_changes_nothing(site):
    bucket, client = site.bucket({"a.txt": b"hidden bytes", "unlisted.txt": b""}), site.client(site.user())
    fields = {"key": "a.txt", "item": "a.txt", "name": "new", "user": "root", "on": "1", "server": site.server.endpoint}
    for method, path in routes(bucket):
        if path != "/logout":
            response = client.request(method, path, params=fields, headers={"X-CSRF-Token": client.csrf})
            assert response.status_code in (200, 400, 403), (path, response.text)
            assert not re.search("hidden bytes|unlisted|X-Amz-Signature", response.text), path
    assert site.contents(bucket) == {"a.txt": b"hidden bytes", "unlisted.txt": b""}


@pytest.mark.ci
def test_no_view_fails_on_empty_input(site, root):
    for method, path in routes(site.bucket({"a": b"kept"})):
        if path != "/logout":
            assert root.request(method, path, headers={"X-CSRF-Token": root.csrf}).status_code < 500, path


def test_cookie_is_hidden_from_scripts_and_cannot_be_altered(site):
    client = Client(site.url)
    cookie = client.log_in(ROOT).headers["Set-Cookie"]
    assert {"HttpOnly", "SameSite=Lax"} <= set(cookie.split("; "))
    assert ROOT.secret_key not in cookie
    name = cookie.partition("=")[0]
    for value in (client.cookies[name][4:], client.cookies[name] + "~token", "", "é"):
        client.cookies[name] = value
        assert not client.is_logged_in


@pytest.mark.parametrize(
    ("method", "path", "body"),
    [
        ("DELETE", "credentials/{}", None),
        ("PATCH", "credentials/{}", {"enabled": False}),
        ("PATCH", "credentials/{}", {"secret_key": "another-secret-0123456789"}),
        ("PATCH", "users/{}", {"enabled": False}),
        ("DELETE", "users/{}/sessions", None),
    ],
)
def test_session_ends_with_its_key(site, method, path, body):
    keys = site.user()
    client = site.client(keys)
    assert client.is_logged_in
    site.admin.ask(method, f"/admin/{path.format(keys.access_key)}", body)
    assert not client.is_logged_in


def test_user_replaces_their_own_key_through_iam(site):
    old = site.user(allow("iam:*AccessKey*", "arn:aws:iam::000000000000:user/${aws:username}"))
    first = site.client(old)
    second = site.client(Keys(*re.findall("<pre.*?>(.*)</pre>", first.post("/connect/keys").text)))
    assert f"delete?key={old.access_key}" in second.get("/connect").text
    second.post("/connect/keys/delete", key=old.access_key)
    assert not first.is_logged_in


def test_logout_revokes_copies_of_the_cookie_but_no_other_session(site, root):
    client, copy = site.client(), Client(site.url)
    copy.cookies = dict(client.cookies)
    assert copy.is_logged_in
    client.post("/logout")
    assert (copy.is_logged_in, root.is_logged_in) == (False, True)


@pytest.mark.parametrize(
    ("wanted", "reached"),
    [
        ("/users?after=a", "/users?after=a"),
        ("//other.test", "/"),
        ("/\\other.test", "/"),
        ("/\t/other.test", "/"),
        ("https://other.test", "/"),
    ],
)
def test_login_leads_only_to_this_host(site, wanted, reached):
    assert Client(site.url).log_in(ROOT, next=wanted).headers["Location"] == reached


def test_repeated_wrong_logins_are_limited(site):
    client, wrong = Client(site.url), Keys(site.user().access_key, "wrong")
    assert "secret key is wrong" in client.log_in(wrong).text
    wait_until(lambda: "Too many logins" in client.log_in(wrong).text, "the limit")
    assert not client.is_logged_in


@pytest.mark.parametrize("tried", [["ann"] * KEY_LOGINS_PER_MIN, list(map(str, range(ADDRESS_LOGINS_PER_MIN)))])
def test_limit_rejects_the_right_secret_too_until_time_has_passed(tried):
    limit = LoginLimit()
    for access_key in tried:
        limit.judge("192.0.2.1", access_key, 100, is_correct=False)
    with pytest.raises(SlowDown):
        limit.judge("192.0.2.1", "ann", 100, is_correct=True)
    limit.judge("192.0.2.2", "ann", 100, is_correct=True)
    limit.judge("192.0.2.1", "ann", 160, is_correct=True)


def test_actions_are_audited_and_judged_with_the_visitors_name_and_address(site):
    bucket = site.bucket({"near": b"", "far": b""})
    keys = site.user(
        *(
            {
                "Effect": "Allow",
                "Action": "s3:GetObject",
                "Resource": f"arn:aws:s3:::{bucket}/{key}",
                "Condition": {"IpAddress": {"aws:SourceIp": network}},
            }
            for key, network in (("near", "127.0.0.0/8"), ("far", "192.0.2.0/24"))
        )
    )
    client = site.client(keys)
    for key in ("near", "far"):
        client.get(at(bucket, "/content", key=key), headers={"X-Forwarded-For": "192.0.2.1"})

    def audited():
        entries = site.admin.ask("GET", f"/admin/audit?text={keys.access_key}").body["entries"]
        return {
            (each["operation"], each.get("key"), each["status"])
            for each in entries
            if each["principal"] == keys.access_key
        }

    expected = {("ConsoleLogin", None, 200), ("GetObject", "near", 200), ("GetObject", "far", 403)}
    wait_until(lambda: audited() == expected, "the audit entries")
