"""One server and one browser for all tests in this directory, so use unique names."""

from __future__ import annotations

from typing import NamedTuple

import pytest

from tests.api.console.browser import Tab, launched
from tests.api.console.site import ROOT, ConsoleServer, at, in_folder, settings
from tests.support.servers import RunningServer
from tests.support.webhooks import Receiver


@pytest.fixture(scope="session")
def webhook():
    with Receiver() as receiver:
        yield receiver


@pytest.fixture(scope="session")
def site(tmp_path_factory, webhook):
    folder = tmp_path_factory.mktemp("console")
    server = RunningServer(folder / "data", workers=2, environ=settings(folder, webhook.url))
    try:
        yield ConsoleServer(server.start())
        assert "console.failed" not in server.log()
    finally:
        server.kill9()


@pytest.fixture
def start_site(start_server, tmp_path):
    """Return a function that starts a server of its own with these flags."""
    return lambda *flags: ConsoleServer(start_server(*flags, environ=settings(tmp_path)))


@pytest.fixture(scope="session")
def root(site):
    return site.client()


@pytest.fixture(scope="package")
def chromium():
    with launched() as browser:
        yield browser


@pytest.fixture
def new_tab(chromium):
    tabs = []

    def open_tab(url, **options):
        tabs.append(Tab(chromium, url, **options))
        return tabs[-1]

    yield open_tab
    for tab in tabs:
        tab.page.context.close()
    assert [fault for tab in tabs for fault in tab.faults] == []


@pytest.fixture
def root_tab(site, new_tab):
    return new_tab(site.url).log_in(ROOT)


class Visit(NamedTuple):
    tab: Tab
    bucket: str


@pytest.fixture(params=["root", "narrow user with keyboard"])
def visit(request, site, new_tab):
    """Return a function that creates a bucket and opens its folder team/. A narrow user has only that folder."""

    def begin(objects=None, **options):
        bucket, is_root = site.bucket(objects, **options), request.param == "root"
        keys = ROOT if is_root else site.user(*in_folder(bucket, "team/"))
        return Visit(new_tab(site.url, keyboard_only=not is_root).log_in(keys, at(bucket, prefix="team/")), bucket)

    return begin
