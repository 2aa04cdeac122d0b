"""Checks the specifications' links, file paths and error codes, and the format of decision records."""

from __future__ import annotations

import re
from collections.abc import Sequence
from functools import cache
from pathlib import Path
from typing import Any

from bleepstore.domain import identity_errors  # noqa: F401 - defines the errors of IAM and STS
from bleepstore.domain.errors import S3Error
from bleepstore.s3.views import blueprints
from tests import ROOT
from tests.unit.project.documents import named_pages
from tests.unit.project.openapi import errors
from tests.unit.project.source import assert_none

SPECS = sorted((ROOT / "specs").glob("*.md"))
DECISIONS = sorted((ROOT / "specs" / "decisions").glob("*.md"))
PAGES = sorted((ROOT / "docs").rglob("*.md"))
TEXTS = [*SPECS, *DECISIONS, *PAGES, *sorted(ROOT.glob("*.md")), ROOT / "app" / "DESIGN.md"]
# The site includes these too, so a dead link in one of them fails `make docs`.
GUIDES = [
    path
    for pattern in ("app/bleepstore/**/DESIGN.md", "examples/*/*.md", "helm/*/*.md", "loadtests/*.md", "tests/*.md")
    for path in sorted(ROOT.glob(pattern))
]
CODES = {error.code for error in errors(S3Error)}


def found(pattern: str, texts: Sequence[Path] = TEXTS) -> list[tuple[Path, Any]]:
    """Return every match of a pattern, together with the document that contains it."""
    return [(text, match) for text in texts for match in re.findall(pattern, text.read_text(), re.MULTILINE)]


def test_links_point_to_existing_files() -> None:
    links = found(r"\]\(([^)#]+)[^)]*\)", [*TEXTS, *GUIDES])
    assert_none((text, target) for text, target in links if "://" not in target and not (text.parent / target).exists())


def test_mentioned_repository_paths_exist() -> None:
    paths = found(r"`((?:app|tests|specs|schemas)/[\w./-]+)`")
    assert_none((text, path) for text, path in paths if not (ROOT / path).exists())


def test_every_aws_command_has_an_endpoint_url() -> None:
    """Without --endpoint-url, a command would send the reader's keys and data to Amazon.

    AWS CLI releases before 2.13 ignore AWS_ENDPOINT_URL. A bare name such as `aws s3api put-bucket-website` does not
    count as a command, and `aws configure set` only writes a local file.
    """
    commands = found(r"(?:^ *|[`(|] ?|&& )aws (?!configure set )((?:--\S+ \S+ )*[a-z0-9]+ [a-z-]+ [^`\n]+)")
    assert_none((text, command) for text, command in commands if "--endpoint-url " not in command)


# Maps each feature that the manual lists as missing to an operation that the server rejects until it is added.
NOT_THERE = {
    "intelligent tiering": "PutBucketIntelligentTieringConfiguration",
    "metadata tables": "CreateBucketMetadataConfiguration",
    "UpdateObjectEncryption": "UpdateObjectEncryption",
    "torrents": "GetObjectTorrent",
}


def test_features_that_the_manual_lists_as_missing_are_unimplemented() -> None:
    (said,) = re.findall(r"^Not there yet: ([^.]+)\.", (ROOT / "docs/start/features.md").read_text(), re.MULTILINE)
    assert re.split(r", and | and |, ", said.replace("\n", " ")) == list(NOT_THERE)
    refused = {
        rule.operation for blueprint in blueprints() if blueprint.name == "unconfigured" for rule in blueprint.rules
    }
    assert set(NOT_THERE.values()) <= refused


def test_every_page_of_the_manual_is_in_its_index() -> None:
    index = (ROOT / "docs" / "README.md").read_text()
    paths = [page.relative_to(ROOT / "docs").as_posix() for page in PAGES]
    listed = [path for path in paths if path.count("/") == 1 or path.endswith("/README.md")]
    assert [path for path in listed if f"]({path})" not in index] == []


def test_pages_named_in_messages_alerts_and_comments_exist() -> None:
    assert_none(
        (source, f"{page}#{section}")
        for source, page, section in named_pages()
        if not (ROOT / page).exists() or (section and section not in _anchors(ROOT / page))
    )


def test_link_anchors_point_to_existing_headings() -> None:
    assert_none(
        (text, f"{target}#{section}")
        for text, (target, section) in found(r"\]\(([^)#:]*)#([^)]+)\)", [*TEXTS, *GUIDES])
        if section not in _anchors(text.parent / target if target else text)
    )


@cache
def _anchors(text: Path) -> set[str]:
    """Return the anchors that GitHub generates for the headings of a document."""
    return {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for _, heading in found(r"^#+ (.+)$", [text])}


def test_every_spec_is_in_the_index() -> None:
    index = (ROOT / "specs" / "README.md").read_text()
    missing = [spec.name for spec in SPECS if spec.name != "README.md" and f"({spec.name})" not in index]
    assert not missing


def test_error_codes_mentioned_in_the_specs_exist() -> None:
    """This checks CamelCase words that begin or end like S3 error codes."""
    looks = r"\b(?:NoSuch|Invalid|Malformed|Missing|Illegal|AccessDenied|Entity)[A-Z]\w+|\b\w+(?:Mismatch|TooLarge)\b"
    of_aws_only = {"MissingContentMD5"}
    assert_none((spec, word) for spec, word in found(looks, SPECS) if word not in CODES | of_aws_only)


def test_decision_records_begin_with_their_number() -> None:
    assert_none(each for each in DECISIONS if not re.match(rf"# {each.stem[:4]} — \S", each.read_text()))


def test_decision_records_have_the_standard_sections() -> None:
    standard = ["Context", "Choice", "Rejected", "Consequences"]
    assert_none(each for each in DECISIONS if [heading for _, heading in found(r"^## (.+)$", [each])] != standard)


def test_decision_numbers_are_unique() -> None:
    numbers = [decision.stem[:4] for decision in DECISIONS]
    assert len(set(numbers)) == len(numbers)
