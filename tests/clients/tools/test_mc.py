"""Tests everyday `mc` commands against a server that is started the way MinIO's users start theirs."""

from __future__ import annotations

import hashlib
import json
import os
import secrets
import shlex
import urllib.error
import urllib.request
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from bleepstore import read_lifecycle_rules
from bleepstore.domain.config.lifecycle import Filter
from tests.clients.tools.drivers import run
from tests.clients.tools.mc import Mc, mc_and_server
from tests.support.components import require
from tests.support.waiting import PATIENCE_S


@pytest.fixture(scope="module")
def mc(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Mc]:
    with mc_and_server(tmp_path_factory.mktemp("mc")) as client:
        yield client


def tree(folder: Path) -> dict[str, str]:
    """Return the digest of every file in a directory tree, keyed by path."""
    return {
        str(path.relative_to(folder)): hashlib.sha256(path.read_bytes()).hexdigest()
        for path in folder.rglob("*")
        if path.is_file()
    }


@pytest.fixture
def small_files(tmp_path: Path) -> Path:
    """A small file, and another in a directory with an odd name."""
    folder = tmp_path / "tree"
    (folder / "süb dir").mkdir(parents=True)
    (folder / "a.txt").write_text("one\ntwo\n")
    (folder / "süb dir" / "b+c.txt").write_text("three")
    return folder


@pytest.fixture
def files(small_files: Path) -> Path:
    """The small files, and one that mc sends in parts."""
    (small_files / "big.bin").write_bytes(secrets.token_bytes(1 << 20) * 80)
    return small_files


@pytest.mark.ci
def test_buckets(mc: Mc) -> None:
    name = mc.bucket()
    mc("mb", "--ignore-existing", f"b/{name}")
    assert f"{name}/" in mc("ls", "b")
    mc("mb", "--with-versioning", f"b/{name}-v")
    assert "versioning is enabled" in mc("version", "info", f"b/{name}-v")
    mc("rb", f"b/{name}-v")
    (mc.home / "x").write_text("x")
    mc("cp", "x", f"b/{name}/x")
    assert "is not empty" in mc("rb", "--json", f"b/{name}", expect=1)
    mc("rb", "--force", f"b/{name}")
    assert name not in mc("ls", "b")


@pytest.mark.ci
def test_files_are_uploaded_downloaded_copied_moved_and_removed(mc: Mc, files: Path, tmp_path: Path) -> None:
    name = mc.bucket()
    mc("cp", "--recursive", f"{files}/", f"b/{name}/t/")
    mc("cp", "--recursive", f"b/{name}/t/", f"b/{name}/u/")
    mc("cp", "--recursive", f"b/{name}/u/", str(tmp_path / "back"))
    assert tree(tmp_path / "back") == tree(files)
    mc("mv", f"b/{name}/u/a.txt", f"b/{name}/moved.txt")
    listed = mc("ls", "--recursive", f"b/{name}")
    assert "moved.txt" in listed
    assert "u/a.txt" not in listed
    assert mc("cat", f"b/{name}/moved.txt") == "one\ntwo\n"
    assert mc("head", "-n", "1", f"b/{name}/moved.txt").strip() == "one"
    mc("put", f"{files}/a.txt", f"b/{name}/put.txt")
    mc("get", f"b/{name}/put.txt", str(tmp_path / "got.txt"))
    assert (tmp_path / "got.txt").read_text() == "one\ntwo\n"
    mc("rm", f"b/{name}/put.txt")
    mc("rm", "--recursive", "--force", f"b/{name}/")
    assert mc("ls", "--recursive", f"b/{name}") == ""


@pytest.mark.ci
@pytest.mark.parametrize("algorithm", ["CRC32C", "SHA256"])
def test_copies_with_a_checksum(mc: Mc, files: Path, algorithm: str) -> None:
    """The test covers a single-part and a multipart upload. The checksum is sent after the body."""
    name = mc.bucket()
    for file in ("a.txt", "big.bin"):
        mc("cp", "--checksum", algorithm, f"{files}/{file}", f"b/{name}/{file}")
    assert mc("cat", f"b/{name}/a.txt") == "one\ntwo\n"
    client = mc.server.client()
    for file in ("a.txt", "big.bin"):
        head = client.head_object(Bucket=name, Key=file, ChecksumMode="ENABLED")
        assert head["ContentLength"] == (files / file).stat().st_size
        assert f"Checksum{algorithm}" in head


@pytest.mark.ci
def test_mirror_synchronises_in_both_directions(mc: Mc, files: Path, tmp_path: Path) -> None:
    name, back = mc.bucket(), tmp_path / "back"
    mc("mirror", str(files), f"b/{name}/m")
    mc("mirror", f"b/{name}/m", str(back))
    assert tree(back) == tree(files)
    (files / "a.txt").write_text("changed")
    (files / "big.bin").unlink()
    mc("mirror", "--overwrite", "--remove", str(files), f"b/{name}/m")
    mc("mirror", "--overwrite", "--remove", f"b/{name}/m", str(back))
    assert tree(back) == tree(files)


@pytest.mark.ci
def test_stat_find_du_tree_and_tag_describe_stored_objects(mc: Mc, files: Path) -> None:
    name = mc.bucket()
    mc("cp", "--recursive", "--attr", "Cache-Control=no-cache;who=me", f"{files}/", f"b/{name}/")
    told = mc("stat", f"b/{name}/a.txt")
    assert "Size      : 8 B" in told
    assert "no-cache" in told
    assert "X-Amz-Meta-Who" in told
    assert "Un-versioned" in mc("stat", f"b/{name}")
    found = mc("find", f"b/{name}", "--name", "*.txt").splitlines()
    assert sorted(found) == [f"b/{name}/a.txt", f"b/{name}/süb dir/b+c.txt"]
    assert mc("find", f"b/{name}", "--larger", "1MiB").split() == [f"b/{name}/big.bin"]
    assert "3 objects" in mc("du", f"b/{name}")
    assert "süb dir" in mc("tree", f"b/{name}")
    mc("tag", "set", f"b/{name}/a.txt", "k1=v1")
    assert "v1" in mc("tag", "list", f"b/{name}/a.txt")


@pytest.mark.ci
def test_versions(mc: Mc, small_files: Path) -> None:
    name = mc.bucket()
    mc("version", "enable", f"b/{name}")
    for text in ("first", "second"):
        (small_files / "a.txt").write_text(text)
        mc("cp", f"{small_files}/a.txt", f"b/{name}/a.txt")
    mc("rm", f"b/{name}/a.txt")
    assert mc("ls", f"b/{name}") == ""
    assert len(mc("ls", "--versions", f"b/{name}").splitlines()) == 3
    mc("undo", "--force", f"b/{name}/a.txt")
    assert mc("cat", f"b/{name}/a.txt") == "second"
    mc("rm", "--recursive", "--versions", "--force", f"b/{name}/")
    mc("rb", f"b/{name}")


def test_share_creates_working_download_and_upload_links(mc: Mc, files: Path) -> None:
    name = mc.bucket()
    mc("cp", f"{files}/a.txt", f"b/{name}/a.txt")
    told = mc("share", "download", "--expire", "1h", f"b/{name}/a.txt")
    url = next(line for line in told.splitlines() if line.startswith("Share: ")).removeprefix("Share: ")
    assert mc.anonymously(url.removeprefix(f"{mc.server.endpoint}/")) == (200, b"one\ntwo\n")
    told = mc("share", "upload", f"b/{name}/up.txt")
    line = next(line for line in told.splitlines() if line.startswith("Share: curl ")).removeprefix("Share: curl ")
    arguments = shlex.split(line.replace("<FILE>", f"{files}/a.txt"))
    run([require("curl"), "--silent", "--fail", *arguments], environ=os.environ, cwd=files, expect=0)
    assert mc("cat", f"b/{name}/up.txt") == "one\ntwo\n"
    refused = [each.replace(f"{files}/a.txt", f"{files}/big.bin").replace("key=up", "key=other") for each in arguments]
    run([require("curl"), "--silent", "--fail", *refused], environ=os.environ, cwd=files, expect=22)


@pytest.mark.ci
@pytest.mark.parametrize(
    ("access", "reads", "writes"),
    [("download", 200, 403), ("upload", 403, 200), ("public", 200, 200), ("private", 403, 403)],
)
def test_anonymous_access_follows_the_canned_policy(
    mc: Mc, small_files: Path, access: str, reads: int, writes: int
) -> None:
    name = mc.bucket()
    mc("cp", f"{small_files}/a.txt", f"b/{name}/a.txt")
    mc("anonymous", "set", access, f"b/{name}")
    assert f"`{access}`" in mc("anonymous", "get", f"b/{name}")
    assert mc.anonymously(f"{name}/a.txt")[0] == reads
    request = urllib.request.Request(f"{mc.server.endpoint}/{name}/new", b"new", method="PUT")
    try:
        status = urllib.request.urlopen(request, timeout=PATIENCE_S).status
    except urllib.error.HTTPError as error:
        status = error.code
    assert status == writes
    if access == "download":
        assert f"{name}/* => readonly" in mc("anonymous", "list", f"b/{name}")
        assert f"{mc.server.endpoint}/{name}/a.txt" in mc("anonymous", "links", f"b/{name}")
        assert '"s3:GetObject"' in mc("anonymous", "get-json", f"b/{name}")


@pytest.mark.ci
def test_anonymous_access_can_be_limited_to_a_prefix(mc: Mc, small_files: Path) -> None:
    name = mc.bucket()
    mc("cp", f"{small_files}/a.txt", f"b/{name}/open/a.txt")
    mc("cp", f"{small_files}/a.txt", f"b/{name}/a.txt")
    mc("anonymous", "set", "download", f"b/{name}/open/")
    assert mc.anonymously(f"{name}/open/a.txt")[0] == 200
    assert mc.anonymously(f"{name}/a.txt")[0] == 403
    assert "`download`" in mc("anonymous", "get", f"b/{name}/open/")


@pytest.mark.ci
def test_ping_and_ready_report_a_healthy_server(mc: Mc) -> None:
    assert "status=ok" in mc("ping", "b", "--count", "1")
    assert "is ready" in mc("ready", "b")


@pytest.mark.ci
def test_a_bucket_may_be_called_minio(mc: Mc, small_files: Path) -> None:
    mc("mb", "b/minio")
    mc("cp", f"{small_files}/a.txt", "b/minio/admin/v3/info")
    assert mc("cat", "b/minio/admin/v3/info") == "one\ntwo\n"
    mc("rb", "--force", "b/minio")


@pytest.mark.ci
def test_lifecycle_rules(mc: Mc) -> None:
    bucket = mc.bucket()
    mc("ilm", "rule", "add", f"b/{bucket}", "--prefix", "logs/", "--expire-days", "30", "--noncurrent-expire-days", "7")
    mc("ilm", "rule", "add", f"b/{bucket}", "--tags", "a=b&c=d", "--expire-days", "5")
    mc("ilm", "rule", "add", f"b/{bucket}", "--expire-delete-marker")
    rules = json.loads(mc("ilm", "rule", "export", f"b/{bucket}"))["Rules"]
    assert [rule["Expiration"] for rule in rules] == [{"Days": 30}, {"Days": 5}, {"ExpiredObjectDeleteMarker": True}]
    mc("ilm", "rule", "rm", f"b/{bucket}", "--id", rules[0]["ID"])
    assert len(json.loads(mc("ilm", "rule", "export", f"b/{bucket}"))["Rules"]) == 2
    mc("ilm", "rule", "add", f"b/{bucket}", "--noncurrent-expire-newer", "3")
    rules = json.loads(mc("ilm", "rule", "export", f"b/{bucket}"))["Rules"]
    assert rules[-1]["NoncurrentVersionExpiration"] == {"NewerNoncurrentVersions": 3}


@pytest.mark.ci
def test_an_imported_rule_with_nulls_selects_what_its_preview_does(mc: Mc) -> None:
    tag = {"Key": "k", "Value": "v"}
    filters = [
        None, {"Prefix": None}, {"Prefix": "a", "Tag": None, "And": None}, {"Prefix": None, "Tag": tag},
        {"And": {"Prefix": None, "Tags": [tag], "ObjectSizeLessThan": None}}, {"And": {"Prefix": "a", "Tags": None}},
    ]  # fmt: skip
    common = {"Status": "Enabled", "Prefix": None, "Expiration": {"Days": 3, "Date": None}}
    rules = [common | {"ID": str(number), "Filter": each} for number, each in enumerate(filters)]
    (file := mc.home / "rules.json").write_text(json.dumps({"Rules": rules}))
    bucket = mc.bucket()
    command = shlex.join([*mc.command, "ilm", "rule", "import", f"b/{bucket}"])
    run(["sh", "-c", f"{command} < {file.name}"], environ={**os.environ, "MC_UPDATE": "off"}, cwd=mc.home)
    stored = mc.server.client().get_bucket_lifecycle_configuration(Bucket=bucket)

    def meaning(text: str) -> list[tuple[int | None, Filter]]:
        return [
            (each.expiration_days, replace(each.filter, prefix=each.filter.prefix or "", is_combined=False))
            for each in read_lifecycle_rules(text.encode()).rules
        ]

    assert meaning(file.read_text()) == meaning(json.dumps({"Rules": stored["Rules"]}))


@pytest.mark.ci
def test_object_lock(mc: Mc, small_files: Path) -> None:
    bucket = f"mc-{secrets.token_hex(6)}"
    mc("mb", "--with-lock", f"b/{bucket}")
    mc("retention", "set", "--default", "GOVERNANCE", "2d", f"b/{bucket}")
    assert "GOVERNANCE" in mc("retention", "info", "--default", f"b/{bucket}")
    mc("cp", str(small_files / "a.txt"), f"b/{bucket}/a.txt")
    mc("legalhold", "set", f"b/{bucket}/a.txt")
    assert "ON" in mc("legalhold", "info", f"b/{bucket}/a.txt")
    mc("rm", "--versions", "--force", f"b/{bucket}/a.txt", expect=1)
    mc("legalhold", "clear", f"b/{bucket}/a.txt")
    mc("rm", "--versions", "--force", f"b/{bucket}/a.txt", expect=1)
    mc("retention", "clear", f"b/{bucket}/a.txt")
    mc("rm", "--versions", "--force", f"b/{bucket}/a.txt")
    assert mc("ls", "--versions", f"b/{bucket}") == ""
