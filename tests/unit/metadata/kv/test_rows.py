"""Reading key-value rows that an earlier release wrote."""

from __future__ import annotations

from bleepstore.domain.encryption import Seal
from bleepstore.domain.types import BlobRef, Checksum, Part
from bleepstore.metadata.kv.rows import dump_part, load_part

PART = Part(2, 5, "e" * 32, 7, BlobRef("4f0c"), Checksum("CRC64NVME", "AAAAAAAAAAA=", "FULL_OBJECT"))


def test_a_part_from_before_encryption_is_read() -> None:
    former = b'[2,5,"' + b"e" * 32 + b'",7,"4f0c",["CRC64NVME","AAAAAAAAAAA=","FULL_OBJECT"]]'
    assert load_part(former) == PART
    assert dump_part(PART) == former


def test_a_part_keeps_its_seal() -> None:
    sealed = Part(2, 5, "e" * 32, 7, BlobRef("4f0c"), None, Seal("salt", "crc"))
    assert load_part(dump_part(sealed)) == sealed
