"""Queries on tables as spreadsheets save them."""

from __future__ import annotations

import pytest

from tests.api.console.site import ROOT, at

pytestmark = pytest.mark.full

TABLE = 'city;größe;note\r\nZürich;1,5;"5 €;\r\nor more"\r\nOslo;20;\r\n'
SAVED = {
    "CSV UTF-8": TABLE.encode("utf-8-sig"),
    "CSV": TABLE.encode("cp1252"),
    "Unicode text": TABLE.replace(";", "\t").replace("€\t", "€;").encode("utf-16"),
    "an export for Excel": f"sep=;\r\n{TABLE}".encode("cp1252"),
}


def test_csv_from_excel_can_be_queried_like_its_preview(site, new_tab):
    bucket, tab = site.bucket({f"{name}.csv": body for name, body in SAVED.items()}), new_tab(site.url).log_in(ROOT)
    for name in SAVED:
        tab.go(at(bucket, "/object", key=f"{name}.csv"))
        assert tab.preview("2 rows").locator("th").all_text_contents() == ["city", "größe", "note"], name
        tab.fill({"S3 Select query": """SELECT s."größe", note FROM S3Object s WHERE city = 'Zürich'"""})
        tab.press("Run")
        assert tab.preview("1 row").locator("td").all_text_contents() == ["1,5", "5 €;\nor more"], name


def test_the_dialect_is_shown_and_applies_to_the_preview_and_the_query(site, root, root_tab):
    tab, bucket = root_tab, site.bucket({"a.csv": b"Artikel;Preis (netto, EUR)\n'Tee';1,50\n\"Salz\";2,00\n"})
    tab.go(at(bucket, "/object", key="a.csv"))
    assert tab.page.get_by_label("Delimiter").input_value() == "semicolon"
    tab.fill({"S3 Select query": "SELECT * FROM S3Object LIMIT 1"})
    for choice, cells in (
        ({}, ["'Tee'", "1,50", "Salz", "2,00"]),
        ({"Quotes": "Single"}, ["Tee", "1,50", '"Salz"', "2,00"]),
        ({"Quotes": "None", "Delimiter": "Comma"}, ["'Tee';1", "50", '"Salz";2', "00"]),
    ):
        tab.fill(choice)
        tab.preview(cells[2])
        assert tab.preview("2 rows").locator("td").all_text_contents() == cells
        tab.press("Run")
        assert tab.preview("1 row").locator("td").all_text_contents() == cells[:2]
    assert "must be one of tab, semicolon" in root.get(at(bucket, "/preview", key="a.csv", delimiter="]")).text
