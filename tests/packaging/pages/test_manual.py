"""The site that `make docs` builds: its navigation, search and links, and that it needs no other host."""

from __future__ import annotations

import re
import subprocess
import sys
import threading
from collections.abc import Iterator
from functools import cache, partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any
from urllib.parse import quote, unquote, urlsplit

import pytest
from lxml import html

from tests import ROOT
from tests.support.components import require_python
from tests.unit.project.documents import named_pages

BUILD_TIMEOUT_S = 840
BUILD = """
import pathlib, sys
from docs.site.build import build
print(*build(*map(pathlib.Path, sys.argv[1:])), sep="\\n")
"""

pytestmark = pytest.mark.timeout(BUILD_TIMEOUT_S + 60)  # the first test waits for the build


def build(root: Path, site: Path) -> str:
    """Build a site and return its warnings. Sphinx gets its own process, because it reconfigures logging."""
    require_python("furo", "furo")
    command, environ = [sys.executable, "-c", BUILD, str(root), str(site)], {"PYTHONPATH": str(ROOT / "app")}
    done = subprocess.run(command, cwd=ROOT, env=environ, capture_output=True, text=True, timeout=BUILD_TIMEOUT_S)
    assert done.returncode == 0, done.stderr
    return done.stdout.strip()


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("manual") / "site"
    assert build(ROOT, folder) == ""
    return folder


@pytest.fixture(scope="module")
def address(site: Path) -> Iterator[str]:
    """The site's URL. It has a path, as on a shared host, so that a link to /… would break."""
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=site.parent)) as server:
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        yield f"http://127.0.0.1:{server.server_port}/site/"
        server.shutdown()
        thread.join()


@pytest.fixture
def page(browser: Any, site: Path, address: str) -> Iterator[Any]:
    """A tab. The test fails if a script fails, a file is missing, or a request leaves the site."""
    tab, problems, inside = browser.new_page(), [], (address, site.as_uri(), "data:")

    def guard(route: Any) -> None:
        problems.append(f"outside: {route.request.url}")
        route.abort()

    tab.route(lambda url: not url.startswith(inside), guard)
    tab.on("pageerror", lambda error: problems.append(f"error: {error}"))
    tab.on("response", lambda response: response.status >= 400 and problems.append(f"missing: {response.url}"))
    tab.set_viewport_size({"width": 1400, "height": 900})
    yield tab
    tab.close()
    assert problems == []


def test_the_entry_leads_to_a_menu_with_the_parts_and_pages_of_the_index(page: Any, address: str) -> None:
    page.goto(f"{address}index.html")
    page.wait_for_url(f"{address}docs/README.html")
    index, menu = (ROOT / "docs/README.md").read_text(), page.locator(".sidebar-tree")
    parts = re.findall(r"^## (.+)", index, re.MULTILINE)
    assert len(parts) == 6
    assert menu.locator(".caption").all_text_contents() == parts
    labels = re.findall(r"^\| \[(.+?)\]", index.replace("`", ""), re.MULTILINE)
    assert menu.locator(".toctree-l1 > a").all_text_contents() == labels
    menu.get_by_role("link", name="Specifications", exact=True).click()
    menu.locator('.toctree-l2 > a[href="versioning.html"]').click()
    page.wait_for_url(f"{address}specs/versioning.html")


@pytest.mark.parametrize(
    ("query", "first"),
    [
        ("upgrade", "docs/operate/upgrading.html"),
        ("server.port", "docs/reference/settings.html#serverport"),
        ("admin keys add", "docs/reference/commands/admin.html#admin-keys-add"),
        ("restore backup", "docs/tasks/backups.html#restore-a-backup"),
        ("BleepStoreDown", "docs/operate/alerts.html#bleepstoredown"),
    ],
)
def test_search_puts_the_page_about_the_words_first(page: Any, address: str, query: str, first: str) -> None:
    page.goto(f"{address}docs/start/install.html")
    page.locator(".sidebar-search").fill(query)
    page.keyboard.press("Enter")
    assert _results(page)[0] == first
    page.locator("ul.search > li:first-child p.context").wait_for()


def test_search_finds_a_version_number(page: Any, address: str) -> None:
    page.goto(f"{address}search.html?q=0.28.1")
    assert "docs/operate/upgrading.html" in _results(page)


def test_search_labels_specifications(page: Any, address: str) -> None:
    page.goto(f"{address}search.html?q={quote('lifecycle rules')}")
    titles = dict(zip(_results(page), page.locator("ul.search > li > a").all_text_contents(), strict=True))
    assert titles["docs/tasks/lifecycle.html"] == "Lifecycle rules"
    assert titles["specs/lifecycle.html"] == "Specification: Lifecycle rules"


@pytest.mark.parametrize("path", ["docs/start/install", "docs/reference/performance", "specs/versioning"])
def test_the_menu_shows_the_current_page(page: Any, address: str, path: str) -> None:
    page.goto(f"{address}{path}.html")
    box = page.locator(".sidebar-tree .current-page > a").bounding_box()
    assert 0 < box["y"] < page.viewport_size["height"] - box["height"]
    assert page.evaluate("scrollY") == 0


def test_search_ranks_the_manual_above_decision_records(page: Any, address: str) -> None:
    page.goto(f"{address}search.html?q={quote('ownership markers')}")  # the title of decision 0039
    found = [each for each in _results(page) if each.startswith(("docs/", "specs/decisions/"))]
    are_decisions = [each.startswith("specs/") for each in found]
    assert set(are_decisions) == {False, True}
    assert are_decisions == sorted(are_decisions)


def test_the_site_and_its_search_work_without_a_web_server(page: Any, site: Path) -> None:
    page.goto((site / "index.html").as_uri())
    page.wait_for_url((site / "docs/README.html").as_uri())
    page.locator(".sidebar-search").fill("server.port")
    page.keyboard.press("Enter")
    _results(page)
    page.locator("ul.search a").first.click()
    page.wait_for_url((site / "docs/reference/settings.html").as_uri() + "#serverport")


@pytest.mark.parametrize("width", [390, 1100, 1400])
def test_wide_tables_and_images_do_not_widen_the_page(page: Any, address: str, width: int) -> None:
    page.set_viewport_size({"width": width, "height": 900})
    for path in ("docs/reference/performance", "docs/reference/settings", "docs/start/console", "specs/metrics"):
        page.goto(f"{address}{path}.html")
        assert page.evaluate("document.documentElement.scrollWidth") <= width, path


def test_every_link_and_anchor_resolves_and_every_asset_is_in_the_site(site: Path) -> None:
    pages, dead = sorted(site.rglob("*.html")), []
    assert len(pages) > 200
    for path in pages:
        for element, _, link, _ in html.parse(path).getroot().iterlinks():
            parts = urlsplit(link)
            if parts.scheme or parts.netloc:
                is_fine = element.tag == "a" or parts.scheme == "data"
            else:
                target = (path.parent / unquote(parts.path)).resolve() if parts.path else path
                is_fine = target.is_relative_to(site) and _exists(target, unquote(parts.fragment))
            if not is_fine:
                dead.append(f"{path.relative_to(site)}: {link}")
    assert dead == []
    assert [
        each for each in site.rglob("*.css") if re.search(r"""(url\(|@import )["']?(http|//)""", each.read_text())
    ] == []


def test_pages_named_in_messages_and_alerts_are_at_the_same_path_in_the_site(site: Path) -> None:
    named = {(path, section) for _, path, section in named_pages()}
    assert ("docs/operate/alerts.md", "bleepstoredown") in named
    assert [each for each in named if not _exists((site / each[0]).with_suffix(".html"), each[1])] == []


def test_a_linked_file_is_shown_and_can_be_downloaded(page: Any, address: str) -> None:
    page.goto(f"{address}docs/reference/settings.html")
    page.get_by_role("link", name="bleepstore.example.yaml").click()
    page.wait_for_url(f"{address}bleepstore.example.yaml.html")
    text = (ROOT / "bleepstore.example.yaml").read_text()
    assert page.locator("article pre").text_content() == text
    with page.expect_download() as download:
        page.get_by_role("link", name="Download it").click()
    assert Path(download.value.path()).read_text() == text


def test_anchors_are_those_of_github_and_dead_links_are_reported(tmp_path: Path) -> None:
    (tmp_path / "docs").mkdir()
    (tmp_path / "docs/README.md").write_text(
        "# Manual\n\n## 1. The `a.b_c` — what's new?\n\n## Twice\n\n## Twice\n\n"
        "[fine](#twice-1)\n\n[page](gone.md)\n\n[anchor](#gone)\n"
    )
    assert build(tmp_path, tmp_path / "site").splitlines() == [
        "docs/README.md:11: WARNING: dead link: gone.md",
        "docs/README.md:13: WARNING: dead link: #gone",
    ]
    assert {"1-the-ab_c--whats-new", "twice", "twice-1"} <= _ids(tmp_path / "site/docs/README.html")


def _results(page: Any) -> list[str]:
    page.get_by_text("Search finished").wait_for()
    return page.locator("ul.search > li > a").evaluate_all("links => links.map(link => link.getAttribute('href'))")


def _exists(path: Path, anchor: str) -> bool:
    return path.is_file() and (not anchor or anchor in _ids(path))


@cache
def _ids(path: Path) -> set[str]:
    return set(html.parse(path).xpath("//@id"))
