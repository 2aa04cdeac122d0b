"""Tests the model behind docs/operate/scaling.md."""

from __future__ import annotations

import pytest

from loadtests import scaling
from loadtests.scaling import Source

TABLES = """\
| Operation | Clients | CPU |
|---|---:|---:|
| PUT | 16 | 1,250 (0.5) |
| PUT | 96 | 700 (0.25) |

| Operation | Rate |
|---|---:|
| PUT | 3 |
"""


def test_the_page_has_the_table_that_the_measured_costs_give() -> None:
    page = scaling.PAGE.read_text()
    assert page == scaling.updated(page, scaling.measured()), "run: python -m loadtests.scaling --write"


def test_a_figure_is_found_by_its_row_and_column() -> None:
    assert scaling.figure(TABLES, Source("", ("PUT", "16"), "CPU")) == 1_250
    assert scaling.figure(TABLES, Source("", ("PUT", "96"), "CPU", factor=1e3, position=1)) == 250


@pytest.mark.parametrize(
    "source", [Source("", ("PUT",), "CPU"), Source("", ("GET",), "CPU"), Source("", ("PUT",), "Rate", position=1)]
)
def test_an_ambiguous_or_missing_figure_is_an_error(source: Source) -> None:
    with pytest.raises(LookupError, match="must have one number"):
        scaling.figure(TABLES, source)


def test_gateways_are_sized_without_the_time_of_the_database_and_with_a_spare() -> None:
    costs = {
        "postgres_put": 1_500, "postgres_put_database": 500, "postgres_get": 1_100, "postgres_get_database": 100,
        "gateway_put_1mib": 20_000, "gateway_get_1mib": 10_000, "postgres_row": 500,
    }  # fmt: skip
    need = scaling.needs(10**6, 9_000, scaling.GATEWAYS, costs)
    assert need.server_cores == pytest.approx(8.1 + 9.9)
    assert need.database_cores == pytest.approx(1.26)
    assert need.servers == 5 + 1
    assert need.metadata_bytes == pytest.approx(500e6 + 900_000 * 1_024)
