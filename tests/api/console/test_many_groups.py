"""Single sign-on for a user in many groups, with two workers behind an nginx that has its default buffers."""

from __future__ import annotations

from contextlib import closing

import pytest
import requests

from tests.api.console.site import ConsoleServer, at, settings
from tests.api.iam.openid_provider import CLIENT, CLIENT_SECRET, CONFIGURATION, OpenIdProvider, group_ids
from tests.support.jobs import allow
from tests.support.ports import free_port
from tests.system.server.nginx import serving_site


@pytest.mark.full
def test_every_group_counts_up_to_a_stated_limit(start_server, tmp_path, new_tab):
    environ, port = settings(tmp_path), free_port()
    url, bind = f"http://127.0.0.1:{port}", environ["BLEEPSTORE_SERVER_CONSOLE_BIND"]
    proxy = f"server {{ listen 127.0.0.1:{port}; location / {{ proxy_pass http://{bind}; }} }}"
    with closing(OpenIdProvider()) as provider, serving_site(tmp_path / "nginx", proxy, port):
        flags = (
            *("--auth.openid_config_url", provider.url + CONFIGURATION, "--auth.openid_client_id", CLIENT),
            *("--auth.openid_client_secret", CLIENT_SECRET, "--server.console_url", url),
        )
        site = ConsoleServer(start_server(*flags, environ=environ, workers=2))
        bucket, is_intern = site.bucket({"a": b"text"}), {"ForAnyValue:StringEquals": {"jwt:groups": "interns"}}
        denials = [
            {**allow("s3:GetObject", Condition=each), "Effect": "Deny"}
            for each in (is_intern, {"Null": {"jwt:groups": "true"}})
        ]
        site.user(allow("s3:*"), *denials, name="staff")

        def download(groups, padding="", **claims):
            provider.claims = {"policy": "staff", "groups": groups, **claims}
            with requests.Session() as browser:
                return browser.get(f"{url}/login/openid", params={"next": at(bucket, "/content", key="a", x=padding)})

        long_names = [f"CN={each * 6},DC=example" for each in group_ids(199)]
        for groups in (*map(group_ids, (35, 45, 60, 70, 199, 999)), long_names):
            assert download(groups).text == "text"
            assert download([*groups, "interns"]).status_code == 403
            assert download(groups, padding="x" * 1_900).ok
        assert download(None, _claim_names={"groups": "src1"}).status_code == 403
        assert "can have 1,000 groups" in download(group_ids(1_001)).text
        assert "the limit is 100,000" in download(long_names * 2).text
        assert "left the claim policy out" in download(None, policy=None, _claim_names={"policy": "src1"}).text

        provider.claims, tab = {"policy": "staff", "groups": long_names}, new_tab(url)
        tab.go(at(bucket, "/object", key="a"))
        with tab.page.expect_navigation():
            tab.press("Use single sign-on", "link")
        site.server.kill9()
        site.server.start()
        tab.submit("Share", {}, "Create link", "Anyone with this link")
        assert requests.get(tab.snippet("URL")).text == "text"
