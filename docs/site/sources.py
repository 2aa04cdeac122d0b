"""Finds the pages of the site by following the manual's links, and derives the navigation from its index.

Paths are relative to the repository, and the site has the same layout: docs/tasks/users.md becomes
docs/tasks/users.html. A linked file that is not Markdown gets a page that shows it, and a folder one that lists it.
"""

from __future__ import annotations

import posixpath
import re
import shutil
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import quote, unquote, urlsplit

from markdown_it import MarkdownIt
from markdown_it.tree import SyntaxTreeNode

INDEX = "docs/README.md"
# These pages are included even if nothing links to them, because messages and alerts name them.
ALWAYS = ("*.md", "docs/**/*.md", "specs/**/*.md")
IMAGES = (".png", ".jpg", ".gif", ".svg")
LANGUAGES = {".json": "json", ".proto": "protobuf", ".py": "python", ".sh": "sh", ".toml": "toml", ".yaml": "yaml"}

_PARSER = MarkdownIt("commonmark").enable("table")


@dataclass(frozen=True)
class Menu:
    """A list of pages in the navigation. Each entry is a label, or None for the page's title, and a page."""

    caption: str | None
    entries: list[tuple[str | None, str]]


def target_of(page: str, link: str) -> str | None:
    """Return the path that a link on a page leads to, or None if the link is an absolute URL."""
    parts = urlsplit(link)
    if parts.scheme or parts.netloc:
        return None
    return posixpath.normpath(posixpath.join(posixpath.dirname(page), unquote(parts.path))) if parts.path else page


def page_for(root: Path, path: str) -> str:
    """Return the Markdown page that stands for a file or folder."""
    if (root / path).is_dir():
        return posixpath.normpath(f"{path}/README.md")
    return path if path.endswith(".md") else f"{path}.md"


def stage(root: Path, pages_dir: Path, files_dir: Path) -> None:
    """Put the pages and their images into `pages_dir`, and the other linked files into `files_dir`."""
    waiting = [path.relative_to(root).as_posix() for pattern in ALWAYS for path in root.glob(pattern)]
    while waiting:
        path = waiting.pop()
        page = page_for(root, path)
        if (pages_dir / page).exists():
            continue
        if (root / page).is_file():
            text = (root / page).read_text("utf-8")
        elif (root / path).is_dir():
            text = _folder_page(root, path)
        else:
            shutil.copyfile(root / path, _with_parent(files_dir / path))
            text = _file_page(root, path)
        _with_parent(pages_dir / page).write_text(text, "utf-8")
        for node in _tree(text).walk():
            if node.type not in ("link", "image"):
                continue
            target = target_of(page, str(node.attrs["href" if node.type == "link" else "src"]))
            if target is None or target.startswith(("../", "/")) or not (root / target).exists():
                continue  # Sphinx reports a dead link later, with its page
            if node.type == "link":
                waiting.append(target)
            else:
                shutil.copyfile(root / target, _with_parent(pages_dir / target))


def navigation(root: Path) -> dict[str, list[Menu]]:
    """Return the menus below each index.

    Each section of the manual's index is a menu, with the pages in the first column of its table. If such a page is the
    README.md of a folder, it gets a menu of the pages in that folder that it links to.
    """
    parts: list[Menu] = []
    for node in _tree((root / INDEX).read_text("utf-8")).walk():
        if node.type == "heading" and node.tag == "h2":
            parts.append(Menu(_text(node), []))
        elif node.type == "tr" and parts:
            parts[-1].entries.extend(_links(root, INDEX, node.children[0]))
    menus = {INDEX: [part for part in parts if part.entries]}
    listed = [page for part in parts for _, page in part.entries]
    for index in [page for page in listed if page.endswith("/README.md") and (root / page).is_file()]:
        linked = dict.fromkeys(page for _, page in _links(root, index, _tree((root / index).read_text("utf-8"))))
        below = [page for page in linked if page.startswith(index.removesuffix("README.md")) and page not in listed]
        menus[index] = [Menu(None, [(None, page) for page in below])]
        listed += below
    return menus


def _links(root: Path, page: str, within: SyntaxTreeNode) -> Iterator[tuple[str, str]]:
    for node in within.walk():
        if node.type == "link" and (target := target_of(page, str(node.attrs["href"]))):
            yield _text(node), page_for(root, target)


def _folder_page(root: Path, path: str) -> str:
    lines = []
    for each in sorted((root / path).iterdir()):
        if not each.name.startswith((".", "__")):
            title = each.read_text("utf-8").partition("\n")[0].lstrip("# ") if each.suffix == ".md" else ""
            lines.append(f"* [{title or f'`{each.name}`'}]({quote(each.name)})\n")
    return f"# {posixpath.basename(path).capitalize()}\n\nThe files in `{path}/`:\n\n{''.join(lines)}"


def _file_page(root: Path, path: str) -> str:
    name, suffix = posixpath.basename(path), posixpath.splitext(path)[1]
    head = f'# `{name}`\n\n<p>The file <code>{path}</code>. <a href="{quote(name)}" download>Download it</a>.</p>\n\n'
    if suffix in IMAGES:
        return f"{head}![{name}]({quote(name)})\n"
    text = (root / path).read_text("utf-8")
    fence = max(re.findall("`*", text), key=len) + "```"
    return f"{head}{fence}{LANGUAGES.get(suffix, 'text')}\n{text.rstrip()}\n{fence}\n"


def _tree(text: str) -> SyntaxTreeNode:
    return SyntaxTreeNode(_PARSER.parse(text))


def _text(node: SyntaxTreeNode) -> str:
    return "".join(each.content for each in node.walk() if each.type in ("text", "code_inline"))


def _with_parent(path: Path) -> Path:
    path.parent.mkdir(parents=True, exist_ok=True)
    return path
