"""Tests real-world tar files, with hard links, volume labels, and names that are not UTF-8."""

from __future__ import annotations

import base64
import os
import subprocess
import tarfile
from pathlib import Path
from typing import Any

import pytest

from bleepstore.core.archives.hard_links import TARGETS_MAX, HardLinks
from bleepstore.core.archives.tar_reader import TarEntry
from bleepstore.domain.errors import InvalidRequest
from tests.api.s3.archives.uploads import keys, put, refusal, stored
from tests.api.s3.tars import tar
from tests.conftest import StartServer
from tests.support.components import require

LARGE = os.urandom(300_000)


def link(name: str, to: str, kind: bytes = tarfile.LNKTYPE) -> tarfile.TarInfo:
    info = tarfile.TarInfo(name)
    info.type, info.linkname = kind, to
    return info


def joined(*tars: bytes) -> bytes:
    """Combine the entries of several tar files into one."""
    entries = [each.rstrip(b"\0") for each in tars]
    return b"".join(each + bytes(-len(each) % tarfile.BLOCKSIZE) for each in entries) + bytes(2 * tarfile.BLOCKSIZE)


@pytest.mark.each_backend
@pytest.mark.parametrize("form", [tarfile.PAX_FORMAT, tarfile.GNU_FORMAT])
def test_a_hard_link_becomes_a_copy(s3: Any, bucket: str, form: int) -> None:
    long = f"{'long/' * 40}grüße"
    links = [link("b.html", "a.txt"), link("c", "large"), link("d", long), link("e", "b.html"), link("a.txt", "a.txt")]
    headers = put(s3, bucket, tar([("a.txt", b"small"), ("large", LARGE), (long, b"long")], *links, form=form))
    s3.delete_object(Bucket=bucket, Key="large")
    expected = {"a.txt": b"small", "b.html": b"small", "c": LARGE, "d": b"long", "e": b"small", long: b"long"}
    assert stored(s3, bucket) == expected
    assert headers["x-bleepstore-objects-stored"] == "7"
    assert s3.head_object(Bucket=bucket, Key="b.html")["ContentType"] == "text/html"


def test_hard_link_copies_the_latest_earlier_entry_with_the_target_name(s3: Any, bucket: str) -> None:
    first = tar([("a", b"first"), ("b", b"replaced")], link("b", "a"))
    put(s3, bucket, joined(first, tar([("a", b"second")], link("c", "a"))))
    assert stored(s3, bucket) == {"a": b"second", "b": b"first", "c": b"second"}


def test_hard_link_cannot_refer_to_an_object_outside_the_archive(s3: Any, bucket: str) -> None:
    """Otherwise, permission to write one key would be enough to read any other key."""
    s3.put_object(Bucket=bucket, Key="secret", Body=b"secret")
    said = refusal(s3, bucket, tar([("a", b"a")], link("copy", "secret")))
    assert "copy in the archive is a hard link to secret, which does not appear earlier" in said["Message"]
    assert keys(s3, bucket) == ["secret"]
    for files in ([], [("secret", b"is not stored")]):
        body = tar(files, link("copy", "secret"))
        headers = put(s3, bucket, body, minio={"ignore-errors": "true"}, IfNoneMatch="*")
        assert headers["x-bleepstore-files-left-out"] == str(len(files) + 1)
    assert stored(s3, bucket) == {"secret": b"secret"}


@pytest.mark.each_backend
def test_hard_link_to_a_replaced_object_is_rejected(s3: Any, bucket: str) -> None:
    """The second name maps to the same key. It simulates a client that writes while the archive is being unpacked."""
    said = refusal(s3, bucket, tar([("a", b"mine"), ("./a", b"another's")], link("copy", "a")))
    assert "has been replaced" in said["Message"]
    assert keys(s3, bucket) == ["a"]


@pytest.mark.full
def test_hard_links_work_with_encrypted_objects(start_server: StartServer) -> None:
    client = start_server(environ={"BLEEPSTORE_ENCRYPTION_KEYS": f"k:{base64.b64encode(bytes(32)).decode()}"}).client()
    client.create_bucket(Bucket="sealed")
    body = tar([("a", b"small"), ("b", LARGE)], link("c", "a"), link("d", "b"))
    for prefix, kind in (("s3/", "AES256"), ("kms/", "aws:kms")):
        put(client, "sealed", body, key=f"{prefix}x.tar", ServerSideEncryption=kind)
        for key, data in (("c", b"small"), ("d", LARGE)):
            found = client.get_object(Bucket="sealed", Key=prefix + key)
            assert (found["Body"].read(), found["ServerSideEncryption"]) == (data, kind)


def test_the_number_of_linked_files_is_limited() -> None:
    links = HardLinks(None)
    for number in range(TARGETS_MAX):
        links.expect(TarEntry("link", 0, False, False, str(number)))
    with pytest.raises(InvalidRequest, match="--hard-dereference"):
        links.expect(TarEntry("link", 0, False, False, "one more"))


def test_rejection_names_the_file_and_suggests_a_tar_option(s3: Any, bucket: str) -> None:
    said = refusal(s3, bucket, tar([], link("current", "v2", tarfile.SYMTYPE)))["Message"]
    assert "current in the archive is a symbolic link" in said
    assert "--dereference" in said
    said = refusal(s3, bucket, tar([("Gr\udc81\udce1e.txt", b"")], form=tarfile.USTAR_FORMAT))["Message"]
    assert "Gr??e.txt in the archive is not UTF-8" in said
    assert "--format pax" in said


@pytest.mark.parametrize("name", ["BZh91AY.txt", "PK\3\4"])
def test_first_file_name_is_not_mistaken_for_a_magic_number(s3: Any, bucket: str, name: str) -> None:
    put(s3, bucket, tar([(name, b"plain")]))
    assert s3.get_object(Bucket=bucket, Key=name)["Body"].read() == b"plain"


@pytest.mark.ci
@pytest.mark.parametrize("option", ["--label=Monday", "--listed-incremental=../state", "--format=posix"])
def test_archives_created_by_gnu_tar_are_unpacked(s3: Any, bucket: str, tmp_path: Path, option: str) -> None:
    folder = tmp_path / "packed" / "d"
    folder.mkdir(parents=True)
    (folder / "a").write_bytes(b"a")
    (folder / "b").hardlink_to(folder / "a")
    command = [require("tar"), "-c", option, "d"]
    put(s3, bucket, subprocess.run(command, cwd=folder.parent, capture_output=True, check=True).stdout)
    assert stored(s3, bucket) == {"d/": b"", "d/a": b"a", "d/b": b"a"}
