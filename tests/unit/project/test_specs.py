"""Checks the specifications' links, file paths and error codes, and the format of decision records."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from bleepstore.domain import identity_errors  # noqa: F401 - defines the errors of IAM and STS
from bleepstore.domain.errors import S3Error
from bleepstore.s3.views import BLUEPRINTS
from tests import ROOT
from tests.unit.project.openapi import errors

SPECS = sorted((ROOT / "specs").glob("*.md"))
DECISIONS = sorted((ROOT / "specs" / "decisions").glob("*.md"))
PAGES = sorted((ROOT / "docs").glob("*.md"))
TEXTS = [*SPECS, *DECISIONS, *PAGES, ROOT / "README.md", ROOT / "CONTRIBUTING.md", ROOT / "app" / "DESIGN.md"]
CODES = {error.code for error in errors(S3Error)}

EACH = pytest.mark.parametrize("text", TEXTS, ids=lambda path: str(path.relative_to(ROOT)))


@EACH
def test_links_point_to_existing_files(text: Path) -> None:
    for target in re.findall(r"\]\(([^)#]+)[^)]*\)", text.read_text()):
        if "://" not in target:
            assert (text.parent / target).exists(), target


@EACH
def test_mentioned_repository_paths_exist(text: Path) -> None:
    for path in re.findall(r"`((?:app|tests|specs|schemas)/[\w./-]+)`", text.read_text()):
        assert (ROOT / path).exists(), path


@EACH
def test_every_aws_command_has_an_endpoint_url(text: Path) -> None:
    """Without --endpoint-url, a command would send the reader's keys and data to Amazon.

    AWS CLI releases before 2.13 ignore AWS_ENDPOINT_URL. A bare name such as `aws s3api put-bucket-website` does not
    count as a command, and `aws configure set` only writes a local file.
    """
    found = re.findall(
        r"(?:^ *|[`(|] ?|&& )aws ((?:--\S+ \S+ )*[a-z0-9]+ [a-z-]+ [^`\n]+)", text.read_text(), re.MULTILINE
    )
    assert [each for each in found if "--endpoint-url " not in each and not each.startswith("configure set ")] == []


# Maps each feature that the README lists as missing to an operation that the server rejects until it is added.
NOT_THERE = {
    "intelligent tiering": "PutBucketIntelligentTieringConfiguration",
}


def test_features_that_the_readme_lists_as_missing_are_unimplemented() -> None:
    (said,) = re.findall(r"^Not there yet: ([^.]+)\.", (ROOT / "README.md").read_text(), re.MULTILINE)
    assert re.split(r", and | and |, ", said.replace("\n", " ")) == list(NOT_THERE)
    refused = {
        rule.operation for blueprint in BLUEPRINTS if blueprint.name == "unconfigured" for rule in blueprint.rules
    }
    assert set(NOT_THERE.values()) <= refused


def test_the_readme_links_to_every_documentation_page() -> None:
    readme = (ROOT / "README.md").read_text()
    assert [page.name for page in PAGES if f"](docs/{page.name})" not in readme] == []


@EACH
def test_link_anchors_point_to_existing_headings(text: Path) -> None:
    for target, section in re.findall(r"\]\(([^)#:]*)#([^)]+)\)", text.read_text()):
        headings = re.findall(r"^#+ (.+)$", (text.parent / target if target else text).read_text(), re.MULTILINE)
        assert section in {_anchor(heading) for heading in headings}, f"{target}#{section}"


def _anchor(heading: str) -> str:
    """Return the anchor that GitHub generates for a heading."""
    return re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-")


def test_every_spec_is_in_the_index() -> None:
    index = (ROOT / "specs" / "README.md").read_text()
    missing = [spec.name for spec in SPECS if spec.name != "README.md" and f"({spec.name})" not in index]
    assert not missing


def test_error_codes_mentioned_in_the_specs_exist() -> None:
    """This checks CamelCase words that begin or end like S3 error codes."""
    looks = re.compile(
        r"\b(?:NoSuch|Invalid|Malformed|Missing|Illegal|AccessDenied|Entity)[A-Z]\w+|\b\w+(?:Mismatch|TooLarge)\b"
    )
    of_aws_only = {"MissingContentMD5"}
    for spec in SPECS:
        for word in looks.findall(spec.read_text()):
            assert word in CODES | of_aws_only, (spec.name, word)


@pytest.mark.parametrize("decision", DECISIONS, ids=lambda path: path.stem)
def test_a_decision_record_has_the_standard_sections_and_fits_one_page(decision: Path) -> None:
    text = decision.read_text()
    assert re.match(rf"# {decision.stem[:4]} — \S", text)
    assert re.findall(r"^## (.+)$", text, re.MULTILINE) == ["Context", "Choice", "Rejected", "Consequences"]
    assert len(text.splitlines()) <= 65, "one page"


def test_decision_numbers_are_unique() -> None:
    numbers = [decision.stem[:4] for decision in DECISIONS]
    assert len(set(numbers)) == len(numbers)
