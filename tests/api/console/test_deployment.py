"""Where the console listens, and how it works behind a proxy, with an identity provider and in a cluster."""

from __future__ import annotations

import shutil
import socket
import subprocess
import sys
from contextlib import closing

import pytest
import requests
from werkzeug.test import EnvironBuilder, run_wsgi_app

from bleepstore import create_app
from bleepstore.config import load_config
from bleepstore.s3.request import Headers
from bleepstore.s3.routing.service_paths import CONSOLE, LISTENER
from tests.api.console.site import ROOT, Client, ConsoleServer, at, settings
from tests.api.iam.openid_provider import CLIENT, CLIENT_SECRET, CONFIGURATION, OpenIdProvider
from tests.support.cluster import Cluster, free_range
from tests.support.fault_proxy import Fault, FaultProxy, answer, passing
from tests.support.waiting import wait_until


def start_page(server, **headers):
    return requests.get(server.endpoint, headers={"Accept": "text/html", **headers}, allow_redirects=False).headers[
        "Location"
    ]


@pytest.mark.parametrize(
    ("variables", "address"),
    [
        ({}, "127.0.0.1:9001"),
        ({"BLEEPSTORE_SERVER_HOST": "::1"}, "[::1]:9001"),
        ({"BLEEPSTORE_OBSERVABILITY_METRICS_BIND": ":9001"}, ""),
        ({"MINIO_CONSOLE_ADDRESS": ":9090"}, ":9090"),
        ({"MINIO_BROWSER": "off"}, ""),
    ],
)
def test_automatic_address_yields_to_other_settings(variables, address):
    assert load_config({}, {"BLEEPSTORE_SERVER_CONSOLE_BIND": "auto", **variables}).console_address == address


@pytest.mark.ci
@pytest.mark.parametrize(
    ("flags", "peer", "status"),
    [({}, "192.0.2.1", 403), ({}, "127.0.0.1", 302), ({"auth.secret_key": "a-secret-of-its-own"}, "192.0.2.1", 302)],
)
def test_console_with_the_default_secret_serves_only_its_own_machine(tmp_path, flags, peer, status):
    given = {"data_dir": str(tmp_path), "server.console_bind": ":9001", "observability.metrics": "false", **flags}
    environ = {LISTENER: CONSOLE, "bleepstore.target": "/", "bleepstore.fields": Headers([]), "REMOTE_ADDR": peer}
    request = EnvironBuilder("/", environ_overrides=environ).get_environ()
    application = create_app(load_config(given, {}))
    with closing(application.lifecycle.store.metadata) as metadata:
        metadata.migrate()
        metadata.open()
        assert run_wsgi_app(application, request, buffered=True)[1].startswith(str(status))


@pytest.mark.ci
def test_s3_port_leads_to_the_console_and_the_service_paths_stay(site):
    assert start_page(site.server) == f"{site.url}/"
    assert start_page(site.server, Host="mapped.test:80") == "/docs"
    assert f"open={site.url}" in site.server.log().replace('"', "")
    statuses = {"/docs": 200, "/readyz": 200, "/metrics": 404, "/admin/users": 404}
    assert {path: Client(site.url).get(path).status_code for path in statuses} == statuses


@pytest.mark.full
def test_server_starts_without_the_console_if_its_automatic_port_is_taken(start_server):
    port = free_range(2)
    with socket.create_server(("127.0.0.1", port + 1)):
        server = start_server("--server.console_bind", "auto", port=port)
        assert "server.no_console" in server.log()
        assert start_page(server) == "/docs"


@pytest.mark.full
def test_disabled_console_keeps_its_port_for_probes(start_site):
    client = Client(start_site("--server.console_enabled", "false").url)
    assert [client.get(path).status_code for path in ("/login", "/readyz")] == [404, 200]
    assert client.get("/").headers["Location"] == "/docs"


@pytest.mark.full
def test_sessions_and_logouts_survive_export_and_import(start_site, tmp_path):
    site, file = start_site(), tmp_path / "export.jsonl"
    server, kept, ended = site.server, site.client(), site.client()
    cookies = dict(ended.cookies)
    ended.post("/logout")
    server.terminate()
    for command in (("export", "--with-secrets"), ("import",)):
        subprocess.run(
            [sys.executable, "-m", "bleepstore", *command, file, "--data-dir", server.data_dir],
            env=server.environment(),
            check=True,
        )
        server.data_dir = tmp_path / "new"
    server.start()
    ended.cookies = cookies
    assert (kept.is_logged_in, ended.is_logged_in) == (True, False)
    assert "bleepstore confirm-restore" in kept.get("/overview").text


@pytest.mark.full
def test_server_without_authentication_needs_no_login(start_site):
    site = start_site("--auth.enabled", "false")
    assert site.bucket() in requests.Session().get(site.url).text


@pytest.mark.full
@pytest.mark.parametrize("forwarded_as", [b" /", b" /tools/store/"])
def test_console_works_below_a_path(start_server, tmp_path, new_tab, forwarded_as):
    environ, outside = settings(tmp_path), []

    def forward(exchange):
        if not exchange.target.startswith("/tools/store/"):
            outside.append(exchange.target)
            return answer(404)(exchange)
        exchange.head = exchange.head.replace(b" /tools/store/", forwarded_as, 1)
        return passing(exchange)

    with FaultProxy(f"http://{environ['BLEEPSTORE_SERVER_CONSOLE_BIND']}") as proxy:
        proxy.add(Fault(forward, times=10_000))
        url = f"{proxy.url}/tools/store"
        site = ConsoleServer(start_server("--server.console_url", url, environ=environ))
        assert start_page(site.server) == url
        tab = new_tab(url).log_in(ROOT, at(site.bucket()))
        tab.upload({"name": "a.txt", "mimeType": "text/plain", "buffer": b"below a path"})
        tab.press("a.txt", "link")
        tab.preview("below a path")
        assert {each["path"] for each in tab.page.context.cookies()} == {"/tools/store"}
    assert outside == []


@pytest.mark.full
def test_login_through_an_identity_provider(start_site, new_tab):
    with closing(OpenIdProvider()) as provider:
        site = start_site(
            *("--auth.openid_config_url", provider.url + CONFIGURATION, "--auth.openid_client_id", CLIENT),
            *("--auth.openid_client_secret", CLIENT_SECRET),
        )
        tab, page = new_tab(site.url), at(site.bucket({"a.txt": b"text"}), "/object", key="a.txt")
        assert "not started in this browser" in Client(site.url).get("/oauth_callback?code=a&state=b").text
        for provider.claims, outcome in (
            ({}, "names no policy"),
            ({"policy": "readonly", "nonce": "other"}, "belongs to another login"),
            ({"policy": "readonly", "email": "ann@example.com"}, "ann@example.com"),
        ):
            tab.go(page)
            tab.press("Use single sign-on", "link")
            tab.see(outcome)
    tab.page.wait_for_load_state()
    tab.submit("Share", {}, "Create link", "Anyone with this link")
    assert requests.get(tab.snippet("URL")).content == b"text"
    assert tab.page.goto(f"{site.url}/users").status == 403


@pytest.mark.full
def test_session_works_on_every_node_and_the_overview_shows_a_lost_one(tmp_path):
    cluster = Cluster(tmp_path)
    for node in cluster.nodes:
        node.environ = {**node.environ, **settings(tmp_path)}
    with cluster.running():
        first, second, _ = map(ConsoleServer, cluster.nodes)
        client = first.client()
        client.url = second.url
        page = client.get("/overview").text
        assert (page.count(">Serving<"), page.count(">Up<"), page.count(">Leader<")) == (3, 3, 1)
        first.server.kill9()
        wait_until(
            lambda: all(each in client.get("/overview").text for each in (">Down<", ">Missing<")), "the lost node"
        )


@pytest.mark.full
@pytest.mark.needs_sqlite
def test_the_overview_says_that_deletes_are_suspended(start_site):
    site = start_site()
    server, older = site.server, site.server.data_dir.with_name("older.db")
    server.terminate()
    shutil.copy(server.data_dir / "metadata.db", older)
    server.start()
    site.bucket({"later": bytes(1 << 20)})
    assert "nothing is deleted" not in site.client().get("/overview").text
    server.restart().terminate()
    older.replace(server.data_dir / "metadata.db")
    server.start()
    assert "nothing is deleted here: the metadata is older" in site.client().get("/overview").text


@pytest.mark.full
def test_first_visitor_sees_the_earlier_requests_of_all_workers(start_server, tmp_path):
    site = ConsoleServer(start_server(environ=settings(tmp_path), workers=2))
    bucket = site.bucket()
    for _ in range(20):
        assert requests.get(f"{site.server.endpoint}/{bucket}").status_code == 403
    client = site.client()
    wait_until(lambda: 'Errors in the last hour: 20"' in client.post("/overview/traffic").text, "the chart")
    assert "<rect" not in site.client(site.user()).post("/overview/traffic").text
