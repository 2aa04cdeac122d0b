"""The generated reference is up to date and complete, and the site's navigation follows the manual's index."""

from __future__ import annotations

import argparse
import re
from collections.abc import Iterator
from pathlib import Path

from bleepstore.cli import commands
from bleepstore.cli.settings import SHORT_FLAGS
from bleepstore.config import all_settings
from docs.site import reference, sources
from docs.site.markup import sentence
from docs.site.sources import Menu
from tests import ROOT


def test_the_generated_files_are_up_to_date() -> None:
    stale = [str(path.relative_to(ROOT)) for path in reference.stale()]
    assert not stale, f"out of date: {', '.join(stale)}; run `make docs`"


def test_every_command_is_described_with_its_flags_and_listed_in_the_index() -> None:
    index = (reference.COMMANDS / "README.md").read_text()
    pages = {path.name: path.read_text() for path in reference.COMMANDS.glob("*.md")}
    shared = index.partition("## Shared flags")[2]
    of_settings = {"-h", "--help", *(each.flag for each in all_settings().values()), *SHORT_FLAGS.values()}
    parsers = {parser.prog.removeprefix("bleepstore "): parser for parser in _runnable(commands.build_parser())}
    assert len(parsers) > 100
    for name, parser in parsers.items():
        (file,) = re.findall(rf"^\| \[`{name}`\]\(([a-z.]+)#", index, re.MULTILINE)
        section = _sections(pages[file])[name]
        assert re.match(rf"\s*[A-Z].+\.\n\n```text\nbleepstore {name}\b", section, re.DOTALL), name
        described = section + shared + pages[file].partition("\n## ")[0]
        for action in parser._actions:
            if action.help != argparse.SUPPRESS and of_settings.isdisjoint(action.option_strings):
                for word in action.option_strings or [action.metavar or action.dest.upper()]:
                    assert re.search(rf"^\|[^|]* `{re.escape(word)}[ `][^|]*\| \S", described, re.MULTILINE), (
                        name,
                        word,
                    )


def test_every_setting_is_described_with_its_flag_and_variable() -> None:
    sections = _sections((ROOT / "docs/reference/settings.md").read_text())
    for path, setting in all_settings().items():
        assert len(setting.help.split()) > 2, path
        assert f"`{setting.flag}`" in sections[path]
        assert f"`{setting.variable}`" in sections[path]


def test_the_settings_say_whether_a_reload_applies_them() -> None:
    sections = _sections((ROOT / "docs/reference/settings.md").read_text())
    for path in ("auth.users", "server.log_level", "cluster.read_consistency"):
        assert "a reload." in sections[path], path
    for path in ("storage.backend", "cluster.zone", "server.read_only", "server.admin_bind"):
        assert "a restart." in sections[path], path


def test_a_help_text_becomes_a_sentence_with_code_and_links() -> None:
    text = "as --to (s3://a/b), or - for `aws s3api`; default: server.host, not *"
    wanted = "As `--to` (`s3://a/b`), or `-` for `aws s3api`; default: [`server.host`](s.md#serverhost), not `*`."
    assert sentence(text, "s.md") == wanted


def test_the_navigation_has_the_parts_of_the_index_and_nests_the_pages_of_folders(tmp_path: Path) -> None:
    head = "| Page | What |\n|---|---|\n"
    (tmp_path / "docs").mkdir()
    (tmp_path / "docs/README.md").write_text(
        f"# Manual\n\n## One\n\n{head}| [The `a`](a.md) | Not [b](b.md) |\n\n"
        f"## Two\n\n{head}| [Alerts](../specs/alerts.md) | |\n| [Specs](../specs/README.md) | |\n"
    )
    (tmp_path / "specs").mkdir()
    (tmp_path / "specs/README.md").write_text("[x](x.md#one), [x](x.md), [listed](alerts.md), [outside](../docs/b.md)")
    assert sources.navigation(tmp_path) == {
        "docs/README.md": [
            Menu("One", [("The a", "docs/a.md")]),
            Menu("Two", [("Alerts", "specs/alerts.md"), ("Specs", "specs/README.md")]),
        ],
        "specs/README.md": [Menu(None, [(None, "specs/x.md")])],
    }


def _runnable(parser: argparse.ArgumentParser) -> Iterator[argparse.ArgumentParser]:
    groups = [each for each in parser._actions if isinstance(each, argparse._SubParsersAction)]
    if not groups:
        yield parser
    for group in groups:
        for child in group.choices.values():
            yield from _runnable(child)


def _sections(page: str) -> dict[str, str]:
    parts = re.split(r"^#+ (.+)$", page, flags=re.MULTILINE)
    return dict(zip(parts[1::2], parts[2::2], strict=True))
