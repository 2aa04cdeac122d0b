"""No cell of a report can be taken for a formula, and every key can be restored."""

from __future__ import annotations

import csv
from urllib.parse import unquote, unquote_plus

import pytest

from bleepstore.jobs.reports.csv_cells import key_cell, line, text_cell

FORMULAS = ["=1+1", "+1", "-1", "@SUM(A1)", "\t=1", "\r=1", "  =1", '=HYPERLINK("x","y")']


@pytest.mark.parametrize("text", [*FORMULAS, 'a b+c%20/é,"\n'])
def test_a_key_starts_with_no_formula_character_and_decodes_to_itself(text: str) -> None:
    cell = key_cell(text)
    assert cell[0] not in "=+-@\t\r "
    assert unquote(cell) == unquote_plus(cell) == text


def test_only_text_that_looks_like_a_formula_gets_an_apostrophe() -> None:
    assert [text_cell(each) for each in FORMULAS] == [f"'{each}" for each in FORMULAS]
    assert text_cell("a=b-c") == "a=b-c"


def test_a_line_keeps_quotation_marks_and_commas_inside_their_cells() -> None:
    cells = ['a","=1', "", "b"]
    assert list(csv.reader([line(cells)])) == [cells]
