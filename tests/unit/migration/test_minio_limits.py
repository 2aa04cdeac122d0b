"""R-35: a damaged file of MinIO's is refused by a named limit, before its values are built."""

from __future__ import annotations

import io
import zipfile

import msgpack
import pytest

from bleepstore.config import ConfigError
from bleepstore.config.minio.options import ENV_FILE, with_env_file
from bleepstore.migration.minio import iam as minio_iam
from bleepstore.migration.minio.volume import buckets, catalog, decryption, identities, s2, server_settings, xl_meta
from bleepstore.migration.minio.volume.drives import Drives, parse_format
from bleepstore.migration.minio.volume.obstacles import Obstacle
from bleepstore.migration.report import Report
from tests.system.migration.volume import editing, sample

NESTED = b"\xdc\x0f\xff" * 2_000  # each list declares 4,095 values, and begins with another
MANY = b"\xdd" + (200_000).to_bytes(4) + b"\x90" * 200_000
LISTS = b"[" + b"[]," * 400_000 + b"[]]"


def version(**fields):
    usual = {"ID": bytes(16), "DDir": bytes(16), "EcM": 1, "EcBSize": 1 << 20, "EcDist": [1], "MTime": 1}
    parts = {"PartNums": [1], "PartSizes": [0], "MetaUsr": {"etag": "0"}}
    return msgpack.packb({"Type": 1, "V2Obj": usual | parts | fields})


def xl(*entries, count=None, rest=b""):
    items = (3, 3, count or len(entries), *(item for each in entries for item in (b"", each)))
    return editing.joined(b"".join(map(msgpack.packb, items)), rest)


def parse_xl(stored):
    return xl_meta.parse(io.BytesIO(stored))


def unpack_s2(stored):
    return list(s2.decompressed([stored]))


def system_document(stored):
    return decryption.system_document(b"\1" + len(stored).to_bytes(4, "little") + stored, "b", "k", ())


DAMAGED = {
    "nested lists in a version": (parse_xl, xl(NESTED), "8 levels"),
    "many values in a version": (parse_xl, xl(MANY), "100,000 values"),
    "many versions": (parse_xl, xl(count=1 << 40), "250,000 versions"),
    "much inline data": (parse_xl, xl(rest=b"\1\xdf\xff\xff\xff\xff"), "250,000 versions"),
    "a list as inline data": (parse_xl, xl(rest=b"\1\x81\xa4null" + MANY), "xl.meta is damaged"),
    "a cut description": (parse_xl, editing.HEAD + b"\xc6\xff\xff\xff\xff", "it ends too early"),
    "tiny blocks": (parse_xl, xl(version(EcBSize=1)), "a number from 65536"),
    "nested inline data": (xl_meta.inline_data, NESTED, "8 levels"),
    "nested bucket settings": (buckets.parse, b"\1\0\1\0" + NESTED, "8 levels"),
    "many bucket settings": (buckets.parse, b"\1\0\1\0" + MANY, "100,000 values"),
    "config.json": (server_settings.parse, LISTS, "64 MiB of memory"),
    "deep JSON": (server_settings.parse, b"[" * 100_000, "too many levels"),
    "an identity": (lambda text: identities.parse("groups", text), LISTS, "64 MiB of memory"),
    "the head of an encrypted document": (system_document, LISTS, "64 MiB of memory"),
    "format.json": (parse_format, b" " * (2 << 20), "larger than 1 MiB"),
    "a large chunk of S2": (unpack_s2, b"\0\xff\xff\xff", "a chunk is too large"),
    "zeros in a block of S2": (unpack_s2, b"\0\0\0\1" + bytes(1 << 16), "a literal reaches outside"),
}


@pytest.mark.parametrize("name", DAMAGED)
def test_damaged_file_is_refused_by_a_limit(name):
    parse, stored, reason = DAMAGED[name]
    with pytest.raises(Obstacle, match=reason):
        parse(stored)


def test_version_with_the_most_parts_is_read():
    numbers = list(range(1, 10_001))
    lists = dict.fromkeys(("PartNums", "PartSizes", "PartASizes"), numbers)
    (found,) = parse_xl(xl(version(**lists, PartETags=[""] * 10_000, PartIdx=[b"index"] * 10_000))).versions
    assert [each.number for each in found.parts] == numbers


@pytest.fixture
def volume(tmp_path):
    return sample.unpack(tmp_path)


def catalog_of(volume):
    return catalog.Catalog(Drives([str(volume)]), (), (), Report(is_dry=True))


@pytest.mark.parametrize(
    ("entries", "reason"),
    [
        ([version(MTime=n) for n in range(10)], "have the same id"),
        ([version(MetaUsr={"etag": "0", "x-amz-tagging": "a&" * 40_000})], "larger than 64 KiB"),
    ],
    ids=["ids", "tags"],
)
def test_key_that_is_costly_to_describe_is_refused(volume, entries, reason):
    (volume / "objects/small/xl.meta").write_bytes(xl(*entries))
    found = catalog_of(volume)
    with pytest.raises(Obstacle, match=reason):
        found.object("objects", "small", found.stored("objects", "small"))


def test_all_versions_and_all_identities_are_limited_together(volume, monkeypatch):
    monkeypatch.setattr(xl_meta, "VERSIONS_MAX_BYTES", 1 << 20)
    with pytest.raises(Obstacle, match="1 MiB of memory"):
        parse_xl(xl(*[version(PartNums=[1] * 4_000, PartSizes=[0] * 4_000)] * 3))
    monkeypatch.setattr(identities, "PARSED_MAX_BYTES", 1 << 20)
    monkeypatch.setattr(identities, "FOLDERS", {"groups": ("config/large", ".json")})
    for name in "abc":
        editing.write_object(volume / f".minio.sys/config/large/{name}.json", {"members": ["a"] * 4_000})
    with pytest.raises(Obstacle, match=r"c\.json: .* 1 MiB of memory"):
        identities.read(catalog_of(volume))


def test_cache_of_keys_counts_bytes(volume, monkeypatch):
    monkeypatch.setattr(catalog, "CACHE_MAX_BYTES", 3 << 20)
    found = catalog_of(volume)
    for key in ("small", "crc32"):
        (volume / f"objects/{key}/xl.meta").write_bytes(xl(version(MetaSys={"large": bytes(2 << 20)})))
    first, second = (found.stored("objects", key) for key in ("small", "crc32"))
    assert found.stored("objects", "crc32") is second
    assert found.stored("objects", "small") is not first


def export(text, compression=zipfile.ZIP_DEFLATED):
    with zipfile.ZipFile(packed := io.BytesIO(), "w", compression) as archive:
        for name in identities.FOLDERS:
            archive.writestr(f"iam-assets/{name}.json", text if name == "policies" else b"{}")
    return packed.getvalue()


EXPORTS = {
    "512 MiB of memory": lambda: export(b"[" + b"[]," * 3_000_000 + b"[]]"),
    "Stack overflow": lambda: export(b"[" * 1_000_000),
    "a compression": lambda: export(b"{}", zipfile.ZIP_BZIP2),
    "decompressing": lambda: export(b"{}").replace(b"policies.json\xab", b"policies.json\xff"),
}


@pytest.mark.parametrize("reason", EXPORTS)
def test_damaged_export_of_identities_is_refused(tmp_path, reason):
    (path := tmp_path / "iam.zip").write_bytes(EXPORTS[reason]())
    with pytest.raises(ConfigError, match=f"cannot read .*{reason}"):
        minio_iam.read(None, str(path), Report(is_dry=True))


def test_large_environment_file_is_refused(tmp_path):
    (path := tmp_path / "config.env").write_bytes(b"\n" * (2 << 20))
    with pytest.raises(ConfigError, match="over 1048576 bytes"):
        with_env_file({ENV_FILE: str(path)})
