"""After one byte of a stored object has changed, every client gets the right bytes or an error.

The tests fail with `storage.verify_reads: never`.
"""

from __future__ import annotations

import random
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial

import pytest
from boto3.exceptions import RetriesExceededError
from boto3.s3.transfer import TransferConfig
from botocore.exceptions import ClientError

from bleepstore import registry
from bleepstore.config import load_config
from tests.clients.tools.drivers import TIMEOUT_S, environment
from tests.contract.storage_contract import FAR_FUTURE_MS, read_all
from tests.support import storages
from tests.support.components import require, require_aws_cli, require_mc
from tests.support.damage import flip, stored_at
from tests.support.data_files import blob_files, paths_below
from tests.support.tiers import command

MIB = 1 << 20
AT = {"Bucket": "data"}


def put(s3, key, data, **more):
    s3.put_object(**AT, Key=key, Body=data, **more)


def put_parts(s3, key, data, **more):
    upload = {**AT, "Key": key, "UploadId": s3.create_multipart_upload(**AT, Key=key, **more)["UploadId"]}
    parts = [
        {"PartNumber": number, "ETag": s3.upload_part(**upload, PartNumber=number, Body=part)["ETag"]}
        for number, part in enumerate((data[: 11 * MIB], data[11 * MIB :]), 1)
    ]
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})


def append(s3, key, data):
    for at in range(0, len(data), 3 * MIB):
        put(s3, key, data[at : at + 3 * MIB], WriteOffsetBytes=at)


def copy(s3, key, data):
    put(s3, "source", data, ChecksumAlgorithm="SHA256")
    s3.copy_object(**AT, Key=key, CopySource={**AT, "Key": "source"})


SHAPES = {
    "tiny": (put, 100),
    "small": (put, 300_000),
    "medium": (put, 3 * MIB),
    "large": (put, 17 * MIB + 1),
    "parts": (put_parts, 13 * MIB),
    "appended": (append, 10 * MIB),
    "copied": (copy, 9 * MIB),
    "encrypted": (partial(put, ServerSideEncryption="AES256"), 9 * MIB),
    "encrypted parts": (partial(put_parts, ServerSideEncryption="AES256"), 13 * MIB),
}


class Files:
    """The files below some directories: blobs, or their fragments."""

    def __init__(self, folder):
        self._folder = folder

    def names(self):
        return {
            path
            for path in paths_below(self._folder)
            if {"tmp", "packs"}.isdisjoint(path.relative_to(self._folder).parts)
            and len(path.name) >= 32
            and not path.is_dir()
        }

    def damage(self, path, dice):
        flip(path, dice.randrange(stored_at(path)[2]), dice.randrange(8))

    def close(self):
        pass


class Blobs:
    """The blobs of a backend, which are replaced behind the server's back."""

    def __init__(self, server, backend):
        config = load_config({"data_dir": str(server.data_dir)}, server.environment())
        self._storage = registry.object_storage(backend, config)
        self._storage.open()
        self.close = self._storage.close

    def names(self):
        return {each.ref for each in self._storage.scan(FAR_FUTURE_MS)}

    def damage(self, ref, dice):
        data = bytearray(read_all(self._storage.read(ref)))
        data[dice.randrange(len(data))] ^= 1 << dice.randrange(8)
        self._storage.delete(ref)
        with self._storage.restore(ref, len(data)) as writer:
            writer.write(bytes(data))
            writer.commit()


def downloaders(server, home):
    """Return a function for each client, which downloads a key to a path and returns whether it reports success."""
    alias = server.endpoint.replace("//", f"//{server.access_key}:{server.secret_key}@")
    environ = environment(server, home) | {"AWS_MAX_ATTEMPTS": "2", "MC_HOST_b": alias, "MC_UPDATE": "off"}
    aws = [require_aws_cli(), "--endpoint-url", server.endpoint, "s3", "cp"]
    # Without its own comparison of checksums, rclone depends on the server alone.
    rclone = [require("rclone"), "copyto", "--s3-endpoint", server.endpoint, "--s3-env-auth", "--s3-provider", "Other"]
    rclone += ["--ignore-checksum", "--multi-thread-cutoff", "8M", "--multi-thread-chunk-size", "5M"]
    rclone += ["--retries", "1", "--low-level-retries", "2"]
    s3 = server.client()

    def boto3(key, path):
        try:
            s3.download_file("data", key, str(path), Config=TransferConfig(preferred_transfer_client="classic"))
        except ClientError, RetriesExceededError:
            return False
        return True

    def program(words, prefix, key, path):
        line = [*words, f"{prefix}data/{key}", str(path)]
        return subprocess.run(line, env=environ, capture_output=True, timeout=TIMEOUT_S).returncode == 0

    return {
        "boto3": boto3,
        "aws": partial(program, aws, "s3://"),
        "mc": partial(program, [require_mc(), "cp"], "b/"),
        "rclone": partial(program, rclone, ":s3:"),
    }


@pytest.mark.parametrize("backend", ["local", "sqlite", "erasure", "hot", "cold", "aws", "gcp", "azure"])
def test_clients_get_the_right_bytes_or_an_error(start_server, tmp_path, backend):
    dice, is_tiered = random.Random(backend), backend in ("hot", "cold")
    with storages.running("tiered" if is_tiered else backend, tmp_path) as environ:
        environ = {
            **environ,
            "BLEEPSTORE_ENCRYPTION_BY_DEFAULT": "false",
            "BLEEPSTORE_ENCRYPTION_KEYS": f"test:{'A' * 43}=",
        }
        if backend == "cold":  # large blobs are then read from the cold tier, without a refill
            environ["BLEEPSTORE_STORAGE_TIERED_HOT_MAX_BYTES"] = "30MiB"
        server = start_server("--server.default_buckets", "data", environ=environ, workers=2)
        s3, clients, objects = server.client(), downloaders(server, tmp_path), {}
        settle = partial(command, server, "tier", "flush") if is_tiered else lambda: None
        folders = {
            "local": server.data_dir / "objects/blobs",
            "hot": server.data_dir / "objects/blobs",
            "erasure": tmp_path / "tests",
        }
        stored = Files(folders[backend]) if backend in folders else Blobs(server, "aws" if is_tiered else backend)
        with closing(stored):
            for key, (store, size_bytes) in SHAPES.items():
                before, objects[key] = stored.names(), dice.randbytes(size_bytes)
                store(s3, key, objects[key])
                settle()
                s3.download_file("data", key, str(tmp_path / "warm"))  # the workers may remember it as verified
                stored.damage(dice.choice(sorted(stored.names() - before)), dice)
        put(s3, "intact", objects.setdefault("intact", objects["large"]))
        settle()
        for path in blob_files(server.data_dir) if backend == "cold" else ():
            if len(path.name) == 32:
                path.unlink(missing_ok=True)

        def outcome(client, key):
            path = tmp_path / f"{client}-{key}"
            return (
                "error" if not clients[client](key, path) else "right" if path.read_bytes() == objects[key] else "wrong"
            )

        with ThreadPoolExecutor(8) as pool:
            found = {(client, key): pool.submit(outcome, client, key) for key in objects for client in clients}
        is_redundant = backend in ("erasure", "hot")
        assert {each: future.result() for each, future in found.items()} == {
            (client, key): "right" if is_redundant or key == "intact" else "error" for client, key in found
        }
