"""Compares the combined effect of user, role, limiting and bucket policies with AWS's evaluation rules.

tests/system/mutants/test_decision_mutants.py shows that these tests can fail.
"""

from __future__ import annotations

import pytest
from hypothesis import given, settings

from tests.api.security.aws_rules import Question, Who
from tests.api.security.decisions import check_decision, questions


@pytest.mark.hypothesis
@pytest.mark.parametrize("examples", [2 * settings().max_examples, pytest.param(1_000, marks=pytest.mark.full)])
def test_authorisation_decisions_match_aws_evaluation_rules(examples: int) -> None:
    """S-09."""

    @settings(max_examples=examples)
    @given(questions())
    def check(question: tuple[Who, Question]) -> None:
        check_decision(*question)

    check()
