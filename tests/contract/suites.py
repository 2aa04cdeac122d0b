"""Assigns the test cases of the metadata contract to this project's suites.

The contract classes have no pytest marks, because other projects run them too. Instead, each of our test classes has a
`suite_of` method, and conftest.py gives each case the mark that the method returns. None means `make test`.
"""

from __future__ import annotations

import pytest

from tests.contract.metadata.aging import AgingContract
from tests.contract.metadata.annotations import AnnotationContract
from tests.contract.metadata.appending import AppendContract
from tests.contract.metadata.exchange import ExchangeContract
from tests.contract.metadata.importing import ImportContract
from tests.contract.metadata.locks import LockContract
from tests.contract.metadata.quotas import QuotaContract
from tests.contract.metadata.renaming import RenameContract
from tests.contract.metadata.replicas import ReplicaContract
from tests.contract.metadata.replication_states import ReplicationStateContract
from tests.contract.metadata.reservations import ReservationContract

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


# The engines of a family share the code of these features, which CI tests on `sqlite` and on `memory`.
FEATURES = (
    AgingContract,
    AnnotationContract,
    AppendContract,
    ExchangeContract,
    ImportContract,
    LockContract,
    QuotaContract,
    RenameContract,
    ReplicaContract,
    ReplicationStateContract,
    ReservationContract,
)


class CheapCasesInCi:
    @staticmethod
    def suite_of(case: pytest.Function) -> str | None:
        return "ci" if is_cheap(case) and not is_in(case, *FEATURES) else full_or_nightly(case)
