"""Ranges are verified with block checksums, which a blob gets only from a whole read that has matched its row."""

from __future__ import annotations

import random
import zlib
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from bleepstore.core.gc.sweep import Sweeper
from bleepstore.core.integrity import damage
from bleepstore.core.integrity.block_reader import BlockReader
from bleepstore.core.integrity.block_records import SECTION_BLOCKS, SECTION_BYTES, BlockRecords
from bleepstore.core.integrity.coverage import WRITTEN_ABOVE_BYTES
from bleepstore.core.integrity.expected import expected_of
from bleepstore.core.integrity.readers import STEP_BYTES
from bleepstore.core.integrity.recent import VerifiedBlobs
from bleepstore.core.iterate import identities_of
from bleepstore.core.maintenance.move_copy import copy_blob
from bleepstore.core.maintenance.scrub import Scrub, ScrubReport
from bleepstore.core.objects.read import chunks, open_content
from bleepstore.domain.blocks import BLOCK_BYTES, BlockChecksums, BlockHasher, blocks_around
from bleepstore.domain.digests import checksum_of
from bleepstore.domain.encryption import CRC, SSE_S3, Encryption, Seal, sealed_bytes
from bleepstore.domain.errors import DamagedData
from bleepstore.domain.types import Content, FileSpan, NewVersion
from bleepstore.metadata.features.identities import BLOCKS_KIND, IDENTITY_EDITS_MAX, IdentityEdit
from bleepstore.storage.local.backend import LocalStorage
from tests.contract.storage_contract import iter_span
from tests.support.damage import flip
from tests.support.stores import mode_in
from tests.unit.core.world import BUCKET, OWNER, World

DATA = random.Random(0).randbytes(STEP_BYTES + 3 * BLOCK_BYTES + 5)
SHORT = DATA[: 5 * BLOCK_BYTES + 5]


@pytest.fixture
def world(metadata, tmp_path):
    with closing(LocalStorage(str(tmp_path / "objects"), reserve_bytes=0)) as storage:
        yield World(metadata, storage)


def file_of(world, key, data=SHORT):
    return Path(world.storage.path(world.put(key, data)))


def read(world, key, start, length):
    """Return a range, or None if it is refused as damaged. Each call acts as a new process."""
    store = replace(world.store, verified=VerifiedBlobs())
    try:
        with closing(chunks(open_content(store, world.version(key), start, length))) as body:
            return b"".join(body)
    except DamagedData:
        return None


def recorded(world):
    return {name.rpartition("/")[0] for name, _ in identities_of(world.metadata, BLOCKS_KIND, 2)}


def scrub(world):
    list(Scrub(world.store, ScrubReport(), lambda _: None).steps())


def cut(data, dice):
    ends = sorted({*(dice.randrange(1, len(data) + 1) for _ in range(dice.randrange(8))), len(data)})
    return [data[start:end] for start, end in zip([0, *ends], ends, strict=False)]


@pytest.mark.parametrize("size", [1, BLOCK_BYTES - 1, BLOCK_BYTES, BLOCK_BYTES + 1, 4 * BLOCK_BYTES, len(SHORT)])
def test_a_reader_releases_exactly_the_wanted_bytes_of_intact_blocks_however_they_arrive(size):
    dice, data = random.Random(size), DATA[:size]
    for _ in range(40):
        hasher = BlockHasher()
        for chunk in cut(data, dice):
            hasher.update(chunk)
        assert hasher.digest() == zlib.crc32(data).to_bytes(4)
        start, wrong = dice.randrange(size), dice.randrange(2 * size)
        end = dice.randrange(start, size) + 1
        first, last = blocks = blocks_around(start, end - start, size)
        stored = data[:wrong] + bytes([data[wrong] ^ 1]) + data[wrong + 1 :] if wrong < size else data
        reader, released = (
            BlockReader(iter(cut(stored[first:last], dice)), hasher.checksums(), blocks, (start, end)),
            [],
        )
        if first <= wrong < last:
            with pytest.raises(DamagedData):
                released.extend(reader)
            assert data[start : end - 1].startswith(b"".join(released))
        else:
            assert b"".join(reader) == data[start:end]


def test_a_reader_refuses_a_body_that_ends_early():
    hasher = BlockHasher()
    hasher.update(SHORT)
    with pytest.raises(DamagedData, match="shorter"):
        list(BlockReader(iter([SHORT[:BLOCK_BYTES]]), hasher.checksums(), (0, len(SHORT)), (0, len(SHORT))))


def test_the_first_range_records_checksums_and_later_ones_read_only_their_blocks(world):
    path = file_of(world, "key")
    assert (read(world, "key", 0, len(SHORT)), recorded(world)) == (SHORT, set())
    assert read(world, "key", 3, 4) == SHORT[3:7]
    flip(path, 2 * BLOCK_BYTES)
    assert read(world, "key", 1, 2 * BLOCK_BYTES - 1) == SHORT[1 : 2 * BLOCK_BYTES]
    assert read(world, "key", 3 * BLOCK_BYTES, 2 * BLOCK_BYTES + 5) == SHORT[3 * BLOCK_BYTES :]
    assert damage.read(world.metadata).damaged == 0
    assert read(world, "key", 3 * BLOCK_BYTES - 1, 1) is None
    assert damage.read(world.metadata).damaged == 1


@pytest.mark.parametrize("data", [SHORT, DATA], ids=["short", "long"])
def test_damage_never_gets_block_checksums(world, data):
    flip(file_of(world, "key", data), -1)
    assert [read(world, "key", 0, length) for length in (1, len(data), 1)] == [None] * 3
    scrub(world)
    assert recorded(world) == set()


def test_a_long_download_of_a_damaged_file_without_checksums_fails_before_its_first_byte(world):
    flip(file_of(world, "key", DATA))
    with pytest.raises(DamagedData):
        open_content(world.store, world.version("key"), 0, len(DATA))


@pytest.mark.parametrize("start", [0, 9])
def test_a_long_download_releases_no_byte_of_a_damaged_block(world, start):
    """A client may resume behind what it has received, so an error at the end would come too late."""
    path = file_of(world, "key", DATA)
    assert read(world, "key", 0, len(DATA)) == DATA
    flip(path, STEP_BYTES + BLOCK_BYTES)
    sent = []

    def send(body):
        while isinstance(piece := body.next_piece(), FileSpan):
            sent.append(path.read_bytes()[piece.offset :][: piece.length])

    body = open_content(world.store, world.version("key"), start, len(DATA) - start)
    with closing(body), pytest.raises(DamagedData):
        send(body)
    assert sent == [DATA[start:STEP_BYTES]]


def test_a_verified_file_is_verified_again_once_it_has_been_damaged(world):
    path = file_of(world, "key")
    for start, length in ((0, len(SHORT)), (5, 9)):
        version = world.version("key")
        assert b"".join(iter_span(open_content(world.store, version, start, length))) == SHORT[start:][:length]
        flip(path, 7)
        with pytest.raises(DamagedData):
            open_content(world.store, version, start, length)
        flip(path, 7)


def test_the_scrub_adds_missing_checksums_and_corrects_wrong_ones(world):
    ref = world.put("key", SHORT)
    scrub(world)
    ((name, text),) = identities_of(world.metadata, BLOCKS_KIND, 2)
    assert name == f"{ref}/0"
    world.metadata.change_identities([IdentityEdit(BLOCKS_KIND, name, text, "A" * len(text))])
    assert read(world, "key", 0, 1) is None
    scrub(world)
    assert read(world, "key", 0, 1) == SHORT[:1]


def test_a_read_only_store_verifies_ranges_and_writes_nothing(world):
    world.store = replace(world.store, mode=mode_in())
    path = file_of(world, "key")
    assert (read(world, "key", 0, 1), recorded(world)) == (SHORT[:1], set())
    flip(path)
    assert read(world, "key", 0, 1) is None


def test_a_moved_blob_has_checksums_before_its_first_range(world):
    ref = world.put("key", DATA[: WRITTEN_ABOVE_BYTES + 1])
    copy, _ = copy_blob(world.store, ref, expected_of(world.version("key")), world.storage)
    assert recorded(world) == {copy}


def test_the_sweep_deletes_checksums_once_their_blob_has_lost_its_last_row(world):
    kept, shared, _ = (world.put(key, SHORT) for key in ("kept", "shared", "deleted"))
    world.copy("shared", "copy")
    scrub(world)
    world.delete("shared")
    world.delete("deleted")
    world.later(3_600)
    Sweeper(world.store, "test").run_once()
    assert recorded(world) == {kept, shared}


def test_the_checksums_of_a_huge_blob_take_several_commits_and_any_range_finds_its_own(metadata):
    count = (IDENTITY_EDITS_MAX + 1) * SECTION_BLOCKS + 1
    values = b"".join(number.to_bytes(4) for number in range(count + 1))
    BlockRecords().save(metadata, "blob", BlockChecksums(0, values))
    size = (count - 1) * BLOCK_BYTES + 1
    for start, end in ((0, SECTION_BYTES), (SECTION_BYTES - BLOCK_BYTES, 3 * SECTION_BYTES), (size - 1, size)):
        found = BlockRecords().load(metadata, "blob", start, end)
        assert (found.at(start), found.at(end)) == (start // BLOCK_BYTES, -(-end // BLOCK_BYTES))
    name, text = list(identities_of(metadata, BLOCKS_KIND, 2))[1]
    metadata.change_identities([IdentityEdit(BLOCKS_KIND, name, text, None)])
    assert BlockRecords().load(metadata, "blob", 0, size) is None


def test_the_scrub_corrects_the_checksums_of_an_encrypted_blob_but_adds_none(world):
    sealed = DATA[: sealed_bytes(len(SHORT))]
    ref, encryption = world.blob(sealed), Encryption(SSE_S3, "", "", "", Seal("", checksum_of(CRC, sealed)))
    new = NewVersion(BUCKET, "key", "v", OWNER, 0, len(SHORT), "", Content(blob=ref), encryption=encryption)
    world.metadata.publish(new, None, world.op())
    scrub(world)
    assert recorded(world) == set()
    world.metadata.change_identities([IdentityEdit(BLOCKS_KIND, f"{ref}/0", None, "AAAA")])
    scrub(world)
    hasher = BlockHasher()
    hasher.update(sealed)
    assert BlockRecords().load(world.metadata, ref, 0, len(sealed)) == hasher.checksums()
