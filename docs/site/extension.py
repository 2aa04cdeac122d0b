"""A Sphinx extension that makes pages written for GitHub work as a site: their anchors, links and navigation."""

from __future__ import annotations

import posixpath
from pathlib import Path
from urllib.parse import quote, unquote, urlsplit

from docutils import nodes  # type: ignore[import-untyped]  # docutils has no type information
from sphinx import addnodes
from sphinx.application import Sphinx
from sphinx.util import logging

from docs.site.sources import Menu, navigation, page_for, target_of

BEFORE_COLLECTORS = 100  # Sphinx's collectors read ids and menus at priority 500

_log = logging.getLogger(__name__)


class Site:
    def __init__(self, root: Path) -> None:
        self._root = root
        self._menus = navigation(root)
        self._anchors: dict[str, set[str]] = {}  # by page

    def connect(self, app: Sphinx) -> None:
        app.connect("doctree-read", self._prepare, priority=BEFORE_COLLECTORS)
        app.connect("doctree-resolved", self._resolve_links)

    def _prepare(self, app: Sphinx, tree: nodes.document) -> None:
        name = app.env.docname
        page = f"{name}.md"
        # MyST works out GitHub's anchor for each heading, but links to an id of docutils, which may differ.
        headings = [each for each in tree.findall(nodes.Element) if each.get("slug")]
        for heading in headings:
            heading["ids"] = [heading["slug"]]
        self._anchors[page] = {each["slug"] for each in headings}
        app.env.metadata[name]["orphan"] = True  # a page need not be in the navigation
        if not (self._root / page).exists():
            app.env.metadata[name]["nosearch"] = True  # a folder's listing, or a file that is not prose
        for menu in self._menus.get(page, ()):
            headings[0].append(_toctree(name, menu))  # inside the title's section, so that the menu nests below it

    def _resolve_links(self, _: Sphinx, tree: nodes.document, name: str) -> None:
        page = f"{name}.md"
        for image in tree.findall(nodes.image):
            if target_of(page, image["uri"]) is None:
                _log.warning("an image from outside the site: %s", image["uri"], location=image)
        for link in tree.findall(nodes.reference):
            written = link.get("refuri")
            if written is None or link.get("internal") or (target := target_of(page, written)) is None:
                continue
            linked, section = page_for(self._root, target), unquote(urlsplit(written).fragment)
            if linked not in self._anchors or (section and section not in self._anchors[linked]):
                _log.warning("dead link: %s", written, location=link)
            path = posixpath.relpath(linked, posixpath.dirname(page) or ".").removesuffix(".md")
            link["refuri"] = f"{quote(path)}.html" + (f"#{section}" if section else "")
            link["internal"] = True


def _toctree(parent: str, menu: Menu) -> addnodes.toctree:
    """Return what the directive `toctree` would, so that the pages need no directives."""
    entries = [(label, page.removesuffix(".md")) for label, page in menu.entries]
    return addnodes.toctree(
        parent=parent,
        caption=menu.caption,
        rawcaption=menu.caption,
        entries=entries,
        includefiles=[name for _, name in entries],
        maxdepth=1,
        glob=False,
        hidden=True,
        titlesonly=True,
    )
