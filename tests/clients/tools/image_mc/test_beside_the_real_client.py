"""Runs the same scripts with the image's `mc` on BleepStore and with the real one on MinIO, and compares the two."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest
from botocore.exceptions import ClientError

from loadtests.support import peers
from tests.clients.tools.image_mc.shell import ELSEWHERE, Keys, Shell
from tests.conftest import StartServer
from tests.support.components import require, require_mc
from tests.support.servers import boto_client

pytestmark = pytest.mark.full

FILES = """
mkdir -p seed/sub seed/empty; echo a > seed/a.txt; echo b > seed/sub/b.json; : > seed/.hidden; echo c > 'seed/ü +%&.png'
ln -s a.txt seed/link; ln -s sub seed/folder-link; ln -s nothing seed/broken; head -c 3000000 /dev/zero > large
echo '{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3:*"],"Resource":["arn:aws:s3:::one/*"]}]}' > p
mc alias set s $URL $KEYS
"""
# Each line has the exit code of both clients, and a command. After "=", their output must be the same too.
SCRIPTS = {
    "aliases": """
        0= mc alias set t/ $URL/ $KEYS --path auto
        1 mc alias set w $URL ${KEYS}wrong
        1 mc alias set w $URL nobody a-wrong-secret
        1 mc alias set w $URL/path $KEYS
        1 mc alias set w
        0 mc alias set w $URL ${KEYS}wrong --api S3v4
        1 mc mb w/one
        1 mc admin info w
        0 mc alias set anonymous $URL
        1 mc mb anonymous/one
        0 printf '%s\\n' $KEYS | mc alias set piped $URL; mc mb piped/one
        0 MC_HOST_w=http://$(echo $KEYS | tr ' ' :)@${URL#http://} mc mb w/two
        0 mc --config-dir other --insecure --quiet alias set o $URL $KEYS; MC_CONFIG_DIR=other mc mb o/three
        1 mc ready o
        0= mc ready t
        0 mc ping t --count 1
        0 mc admin info t
        0= mc admin info --json t | grep -o '"mode":"online"'
    """,
    "buckets": """
        0= mc mb s/one
        1 mc mb s/one s/two
        0= mc mb -p s/one s/three/
        0 mc mb s/one --ignore-existing --region us-east-1
        0 mc mb --with-lock s/locked; mc mb --with-lock=false s/unlocked
        0 mc mb -p --with-versioning s/two
        0 mc mb s/one/a/folder s/four/folder/
        1 mc mb s/A_
        0= mc version enable s/one
        0= mc version suspend s/three
        1 mc version enable s/none
        0= mc ls s | cut -d ']' -f 2
        0= mc ls -r s | cut -d ']' -f 2
        0 mc stat s/one
        1 mc stat s/none
        1 mc ls s/none
        1 mc rb s/four
        1 mc rb s/none s/unlocked
        0 mc rb --force s/none
        0 mc cp p s/two; mc cp p s/two; mc rm s/two/p
        1 mc rb s/two
        0= mc rb --force s/two s/four
    """,
    "anonymous access": """
        0 mc mb s/one s/two; for key in pub/a public in/a private; do mc cp p s/one/$key; done
        0 mc policy set public s/one
        0= mc anonymous set download s/one/pub/
        0 mc anonymous set upload s/one/in
        0 mc anonymous set public s/one/pub/
        0 mc anonymous set download s/one/pub/
        0 mc anonymous set none s/one/in
        0 mc anonymous set download s/one/pub
        0 mc anonymous set private s/one/pub/
        0 mc anonymous set none s/one/pub
        0 mc anonymous set public s/one
        0 mc anonymous set upload s/one
        0 mc anonymous set download s/one/
        0 mc anonymous set none s/one
        0 mc anonymous set none s/two
        1 mc anonymous set everything s/one
        1 mc anonymous set download s/none
    """,
    "objects": """
        0 mc mb s/one
        0 mc cp -r seed s/one
        0 mc cp --recursive seed/ s/one/x
        0 mc cp -r $PWD/seed/sub p s/one/y/
        0 mc cp large s/one; mc cp seed/a.txt s/one/name; mc cp p s/one/x; mc cp p seed/a.txt s/one/several/
        1 mc cp p seed/a.txt s/one/no-folder
        1 mc cp seed s/one
        1 mc cp missing s/one
        1 mc cp -r seed/empty s/one
        1 mc cp p s/none/
        0= mc ls s/one/x | cut -d ']' -f 2
        0= mc ls s/one/se s/one/nothing | cut -d ']' -f 2
        0= mc ls -r s/one/y/ | cut -d ']' -f 2
        0= mc --json ls s/one/x/ | grep -o '"key":"[a-z./]*"'
        0 mc stat s/one/name s/one/x/sub
        1 mc stat s/one/nothing
        0= mc rm s/one/name
        1 mc rm s/one/name
        0 mc rm s/one/y/
        1 mc rm -r s/one/x
        0= mc rm -r --force s/one/se
        0 mc rm -r --force s/one/nothing
        1 mc rm -r --force s/none
        0 mc rm --recursive --force s/one
    """,
    "users": """
        0 mc mb s/one s/two
        0= mc admin user add s ann a-secret-of-ann
        0= printf 'bob\\na-secret-of-bob\\n' | mc admin user add s
        1 mc admin user add s carl short
        0= mc admin policy create s own p
        0= mc admin policy create s own /dev/stdin < p
        1 mc admin policy create s bad seed/a.txt
        1 mc admin policy create s bad missing
        0= mc admin policy attach s own --user ann
        0 mc admin policy attach s own readonly --user=ann
        1 mc admin policy attach s own
        1 mc admin policy attach s none --user ann
        1 mc admin policy attach s own --user nobody
        1 mc admin policy attach s own --group nobody
        0= mc admin user list s | sort | xargs
        0= mc admin user info s ann
        0= mc admin user info s bob
        1 mc admin user info s carl
        0 mc alias set ann $URL ann a-secret-of-ann; mc cp p ann/one/by-ann
        1 mc cp p ann/two/
        1 mc admin user add ann dan a-secret-of-dan
        0= mc admin user ls s --json | grep -o '"accessKey":"[a-z]*"' | sort
    """,
}


@pytest.fixture
def minio(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Keys]:
    with peers.minio(tmp_path_factory.mktemp("minio"), require("minio")) as server:
        yield server.signer


@pytest.mark.parametrize("script", SCRIPTS)
def test_both_clients_have_the_same_effect(start_server: StartServer, minio: Keys, tmp_path: Path, script: str) -> None:
    ours = Shell(tmp_path / "ours", start_server(host=ELSEWHERE))
    real = Shell(tmp_path / "real", minio, Path(require_mc()))
    for shell in (real, ours):
        shell.expect(0, FILES)
    for row in SCRIPTS[script].strip().splitlines():
        code, line = row.split(maxsplit=1)
        said = [shell.expect(int(code[0]), line).strip() for shell in (real, ours)]
        assert said[0] == said[1] or "=" not in code, line
        assert _state(ours.server) == _state(real.server), line


def test_a_policy_that_the_real_client_has_written_can_be_changed(start_server: StartServer, tmp_path: Path) -> None:
    ours = Shell(tmp_path / "ours", start_server(host=ELSEWHERE))
    real = Shell(tmp_path / "real", ours.server, Path(require_mc()))
    real.expect(0, "mc alias set s $URL $KEYS; mc mb s/one; mc anonymous set download s/one/pub/")
    expected = _state(ours.server)
    real.expect(0, "mc anonymous set download s/one/private; mc anonymous set upload s/one/in")
    ours.expect(0, "mc alias set s $URL $KEYS; mc anonymous set none s/one/private; mc anonymous set none s/one/in")
    assert _state(ours.server) == expected


def _state(server: Keys) -> dict[str, object]:
    """Describe the buckets, their objects, and all that their policies allow."""
    s3, found = boto_client(server.endpoint, server.access_key, server.secret_key), {}
    for name in (each["Name"] for each in s3.list_buckets()["Buckets"]):
        lock = policy = None
        with suppress(ClientError):
            lock = s3.get_object_lock_configuration(Bucket=name)["ObjectLockConfiguration"]
        with suppress(ClientError):
            policy = _rights(s3.get_bucket_policy(Bucket=name)["Policy"])
        objects = {
            each["Key"]: (
                each["ETag"],
                s3.head_object(Bucket=name, Key=each["Key"])["ContentType"] * bool(each["Size"]),
            )
            for each in s3.list_objects_v2(Bucket=name).get("Contents", [])
        }
        found[name] = (s3.get_bucket_versioning(Bucket=name).get("Status"), lock, policy, objects)
    return found


def _rights(policy: str) -> set[tuple[str, ...]]:
    return {
        (each["Effect"], str(each["Principal"]), action, resource, prefix)
        for each in json.loads(policy)["Statement"]
        for action in each["Action"]
        for resource in each["Resource"]
        for prefix in (each["Condition"]["StringEquals"]["s3:prefix"] if "Condition" in each else ["any prefix"])
    }
