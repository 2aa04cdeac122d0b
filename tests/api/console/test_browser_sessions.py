"""The login page says why a session has ended, and the error page gives no false hope."""

from __future__ import annotations

import pytest

from bleepstore.console.login.sessions import SESSION_S
from bleepstore.domain.dates import iso_date
from bleepstore.runtime import now_ms
from tests.api.console.site import ROOT, ConsoleServer, at, settings
from tests.support.origins import Attached, with_origins
from tests.system.server.clocked import Clock

pytestmark = pytest.mark.full


def test_session_expires_with_its_key_or_after_twelve_hours(start_server, tmp_path, new_tab):
    clock = Clock(tmp_path)
    site = ConsoleServer(start_server(**clock.with_environ(settings(tmp_path))))
    keys = site.user()
    site.admin.ask("PATCH", f"/admin/credentials/{keys.access_key}", {"expires": iso_date(now_ms() + 3_600_000)})
    short, tab = new_tab(site.url).log_in(keys), new_tab(site.url).log_in(ROOT, "/groups")
    (cookie,) = (each for each in tab.page.context.cookies() if "session" in each["name"])
    assert cookie["expires"] > now_ms() / 1_000 + 2 * SESSION_S  # or the browser would come without it

    clock.advance(SESSION_S - 3_600)
    short.press("Connect", "link")
    short.see("its access key has expired")
    tab.submit("Create group", {"Name": "in-time"}, "Create", "Created the group")
    tab.go("/groups")
    clock.advance(3_600)
    tab.submit("Create group", {"Name": "late"}, "Create", "Your session has expired. A session lasts up to 12 hours.")
    tab.see("Use the same keys")
    tab.log_in(ROOT, tab.page.url.removeprefix(site.url))
    tab.see("in-time")
    assert tab.names() == ["in-time"]


def test_login_page_says_why_a_session_has_ended(site, new_tab):
    tab = new_tab(site.url)
    for method, path, body, reason in (
        ("DELETE", "users/{}/sessions", None, "Your session was revoked"),
        ("PATCH", "credentials/{}", {"enabled": False}, "was disabled or deleted"),
    ):
        keys = site.user()
        tab.log_in(keys, "/login")
        site.admin.ask(method, f"/admin/{path.format(keys.access_key)}", body)
        tab.press("Connect", "link")
        tab.see(reason)
    tab.log_in(ROOT).press("Log out")
    tab.see("Use the same keys")
    assert "session" not in tab.page.inner_text("main")


def test_lasting_state_does_not_advise_another_try(start_server, tmp_path, new_tab):
    server = start_server(environ=settings(tmp_path) | with_origins(usb=tmp_path / "unmounted"))
    Attached(server, "archive").call("PUT", origin="usb")
    tab = new_tab(ConsoleServer(server).url).log_in(ROOT)
    assert tab.page.goto(tab.url + at("archive", "/content", key="a")).status == 503
    tab.see("The cause is on the server.")
    assert "in a moment" not in tab.page.inner_text("main")
