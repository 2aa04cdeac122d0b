"""Contract tests for the metadata engine interface in app/bleepstore/metadata/base.py.

To test an engine, subclass a contract class and provide a `store` fixture:

    class TestMine(MetadataContract):
        @pytest.fixture
        def store(self, tmp_path):
            store = MyStore(tmp_path)
            store.open()
            yield store
            store.close()

docs/connect/metadata-engine.md describes the requirements for an engine and the common mistakes.
"""

from __future__ import annotations

from tests.contract.metadata.aging import AgingContract
from tests.contract.metadata.annotations import AnnotationContract
from tests.contract.metadata.appending import AppendContract
from tests.contract.metadata.buckets import BucketContract
from tests.contract.metadata.conditions import ConditionContract
from tests.contract.metadata.durable import DurableContract
from tests.contract.metadata.exchange import ExchangeContract
from tests.contract.metadata.garbage import GarbageContract
from tests.contract.metadata.guards import GuardContract
from tests.contract.metadata.identities import IdentityContract, SharedIdentityContract
from tests.contract.metadata.importing import ImportContract
from tests.contract.metadata.listing import ListingContract
from tests.contract.metadata.locks import LockContract
from tests.contract.metadata.moving import MoveContract
from tests.contract.metadata.notes import NotesContract
from tests.contract.metadata.orphans import OrphanContract
from tests.contract.metadata.premises import PremiseContract
from tests.contract.metadata.publishing import PublishContract
from tests.contract.metadata.quotas import QuotaContract
from tests.contract.metadata.removing import RemoveContract
from tests.contract.metadata.renaming import RenameContract
from tests.contract.metadata.replicas import ReplicaContract
from tests.contract.metadata.replication_states import ReplicationStateContract
from tests.contract.metadata.reservations import ReservationContract
from tests.contract.metadata.texts import TextContract
from tests.contract.metadata.uploads import UploadContract
from tests.contract.metadata.whole import WholeContract


class MetadataContract(
    BucketContract,
    PublishContract,
    ConditionContract,
    RemoveContract,
    ListingContract,
    TextContract,
    UploadContract,
    GarbageContract,
    OrphanContract,
    MoveContract,
    NotesContract,
    IdentityContract,
    AgingContract,
    PremiseContract,
    GuardContract,
    LockContract,
    RenameContract,
    AppendContract,
    AnnotationContract,
    QuotaContract,
    ReservationContract,
    ReplicaContract,
    ReplicationStateContract,
    ExchangeContract,
    ImportContract,
    WholeContract,
):
    """The tests that every engine must pass."""


class DurableMetadataContract(MetadataContract, DurableContract, SharedIdentityContract):
    """The tests for every engine, plus those for an engine whose data outlives the process."""
