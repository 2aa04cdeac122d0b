"""Every page at both widths and in both themes."""

from __future__ import annotations

import pytest

from tests.api.console.browser import Tab
from tests.api.console.site import ROOT
from tests.api.console.tour import PAGES, looks_of, sample_site
from tests.support.components import require_axe

pytestmark = pytest.mark.full

SERIOUS = """async () => (await axe.run({iframes: false, preload: false, resultTypes: ["violations"]})).violations
    .filter(each => ["serious", "critical"].includes(each.impact)).map(each => [each.id, each.nodes[0].html])"""
ICONS = "[...document.querySelectorAll('use')].map(each => each.href.baseVal.split('#'))"


@pytest.fixture(scope="module")
def tab(chromium, tmp_path_factory):
    with sample_site(tmp_path_factory.mktemp("tour")) as site:
        tab = Tab(chromium, site.url).log_in(ROOT)
        yield tab
        tab.page.context.close()


@pytest.mark.parametrize("name", PAGES)
def test_page_has_no_serious_fault_and_fits_the_screen(tab, name):
    for look in looks_of(tab, name):
        if tab.page.evaluate("!window.axe"):
            tab.page.evaluate(require_axe().read_text())
        assert tab.page.evaluate(SERIOUS) == [], look
        assert tab.page.evaluate("document.documentElement.scrollWidth <= innerWidth"), look
    if icons := tab.page.evaluate(ICONS):
        sprite = tab.page.request.get(tab.url + icons[0][0]).text()
        assert [each for _, each in icons if f'id="{each}"' not in sprite] == []
    assert tab.faults == []


def test_menu_and_theme_work_on_a_phone(site, new_tab):
    tab = new_tab(site.url, viewport={"width": 390, "height": 800}).log_in(ROOT)
    tab.press("Menu")
    tab.press("Switch between light and dark")
    tab.press("Connect", "link")
    tab.page.reload()
    tab.see("AWS CLI")
    assert tab.page.evaluate("getComputedStyle(document.body).colorScheme") == "dark"
