"""Assigns the test cases of the metadata contract to this project's suites.

The contract classes have no pytest marks, because other projects run them too. Instead, each of our test classes has a
`suite_of` method, and conftest.py gives each case the mark that the method returns. None means `make test`.
"""

from __future__ import annotations

import pytest

from tests.contract.metadata.conditions import ConditionContract
from tests.contract.metadata.durable import DurableContract
from tests.contract.metadata.garbage import GarbageContract
from tests.contract.metadata.publishing import PublishContract
from tests.contract.metadata.removing import RemoveContract

# test_metadata_properties.py runs these in `make test`, with fewer examples.
PROPERTIES = (
    "test_listings_equal_the_oracle_for_every_page_size",
    "test_upload_listings_equal_the_oracle_for_every_page_size",
    "test_exactly_the_writes_that_would_pass_a_limit_are_refused",
    "test_any_text_survives",
)
MANY_ORDERS = "test_no_order_of_changes_loses_bytes_or_keeps_them_for_ever"
MANY_PARTS = "test_many_parts_go_in_slices_and_all_of_them"
MANY_ROWS = (
    MANY_PARTS,
    "test_sizes_of_50_tb_are_kept_and_added_up",
    "test_a_version_has_a_limit",
    "test_many_annotations_go_in_slices",
)


def is_cheap(case: pytest.Function) -> bool:
    return case.originalname not in (*PROPERTIES, MANY_ORDERS, *MANY_ROWS)


def is_first_order(case: pytest.Function) -> bool:
    return case.originalname == MANY_ORDERS and case.callspec.params["seed"] == 0


def is_in(case: pytest.Function, *parts: type) -> bool:
    return any(case.originalname in vars(part) for part in parts)


def full_or_nightly(case: pytest.Function) -> str:
    """Leave the further variants of long tests to the nightly run.

    They differ only in code that the engine shares with `memory` or `sqlite`, which run all of them.
    """
    is_further_order = case.originalname == MANY_ORDERS and not is_first_order(case)
    is_further_way = case.originalname == MANY_PARTS and case.callspec.params["how"] not in ("delete", "unlisted")
    return "nightly" if is_further_order or is_further_way else "full"


# CI runs these parts on database servers. The engines of a family share most of the other code, which CI tests on
# `sqlite` and on `memory`.
CORE = (PublishContract, ConditionContract, RemoveContract, GarbageContract, DurableContract)


class CheapCasesInCi:
    @staticmethod
    def suite_of(case: pytest.Function) -> str | None:
        return "ci" if is_cheap(case) and is_in(case, *CORE) else full_or_nightly(case)
