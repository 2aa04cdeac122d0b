"""Builds the site with Sphinx, MyST and the theme Furo."""

from __future__ import annotations

import io
import re
from pathlib import Path
from tempfile import TemporaryDirectory

from sphinx.application import Sphinx
from sphinx.search.en import SearchEnglish
from sphinx.util.docutils import docutils_namespace, patch_docutils

from bleepstore.version import __version__
from docs.site import ROOT, sources
from docs.site.extension import Site

HOME = sources.INDEX.removesuffix(".md")
STATIC = Path(__file__).parent / "static"
LOGO = str(ROOT / "app/bleepstore/console/static/logo.svg")
ENTRY = f"""\
<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta http-equiv="refresh" content="0; url={HOME}.html">
<link rel="icon" href="_static/logo.svg">
<title>BleepStore manual</title>
<a href="{HOME}.html">BleepStore manual</a>
</html>
"""


class _EnglishWithVersions(SearchEnglish):
    """Treats a version such as 0.11.2 as one word. Sphinx would split it into numbers, which it does not index."""

    _word_re = re.compile(r"\d+(?:\.\d+)+|\w+")
    js_splitter_code = r"var splitQuery = (query) => query.match(/\d+(?:\.\d+)+|[\p{L}\p{N}_]+/gu) ?? [];"


def _colours(accent: str) -> dict[str, str]:
    return dict.fromkeys(("color-brand-primary", "color-brand-content", "color-brand-visited"), accent)


CONFIGURATION = {
    "project": "BleepStore",
    "release": __version__,
    "root_doc": HOME,
    "extensions": ["myst_parser"],
    "myst_gfm_only": True,  # GitHub's Markdown, without MyST's additions
    "myst_heading_anchors": 6,
    "smartquotes": False,  # they would turn the -- of a flag into a dash
    "highlight_language": "text",
    "suppress_warnings": ["misc.highlighting_failure"],  # examples abbreviate with …, which no lexer knows
    "html_theme": "furo",
    "html_title": f"BleepStore {__version__}",
    "html_logo": LOGO,
    "html_favicon": LOGO,
    "html_static_path": [str(STATIC / "site.css"), str(STATIC / "sidebar.js")],
    "html_css_files": ["site.css"],
    "html_js_files": ["sidebar.js"],
    "html_search_scorer": str(STATIC / "search.js"),
    "html_theme_options": {
        "light_css_variables": _colours("#4f46e5"),  # the console's colours
        "dark_css_variables": _colours("#a5a4fc"),
        "top_of_page_buttons": [],
    },
    "html_copy_source": False,
    "html_show_copyright": False,
    "html_use_index": False,
}


def build(root: Path, site: Path) -> list[str]:
    """Build the manual of the repository at `root` in the folder `site`, and return the warnings."""
    warnings = io.StringIO()
    with TemporaryDirectory() as scratch, patch_docutils(), docutils_namespace():
        pages, cache = Path(scratch).resolve() / "pages", Path(scratch, "cache")
        sources.stage(root, pages, site)
        app = Sphinx(pages, None, site, cache, "html", dict(CONFIGURATION), status=None, warning=warnings)
        Site(root).connect(app)
        app.add_search_language(_EnglishWithVersions)
        app.build()
    (site / "index.html").write_text(ENTRY, "utf-8")
    without_colours = re.sub(r"\x1b\[[\d;]*m", "", warnings.getvalue())
    return without_colours.replace(f"{pages}/", "").splitlines()
