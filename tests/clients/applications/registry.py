"""A container registry: push two images, delete one, collect the garbage, and pull through presigned URLs."""

from __future__ import annotations

import gzip
import hashlib
import io
import json
import socket
import tarfile

import requests

from loadtests.support.peers import REGION
from tests.clients.applications.workspace import Application, Grant, Workspace, random_bytes
from tests.support.components import WITH_CONDA, require
from tests.support.ports import free_port
from tests.support.waiting import wait_until

GRANTS = (
    Grant("ListBucket ListBucketMultipartUploads"),
    Grant("GetObject PutObject DeleteObject ListMultipartUploadParts AbortMultipartUpload", "*"),
)
REPOSITORY, TAGS = "team/app", ("deleted", "kept")
LAYER_BYTES, PART_BYTES = 13_000_000, 5 << 20
PIECE_BYTES = 3_000_000  # less than a part


def prepare(work: Workspace) -> None:
    for seed, tag in enumerate(TAGS):
        layer, member = io.BytesIO(), tarfile.TarInfo("file")
        member.size = LAYER_BYTES
        with tarfile.open(fileobj=layer, mode="w") as archive:
            archive.addfile(member, io.BytesIO(random_bytes(LAYER_BYTES, seed)))
        work.write(f"{tag}.tgz", gzip.compress(layer.getvalue(), compresslevel=1))


def life_cycle(work: Workspace) -> None:
    program, port = require("docker-registry", "docker-registry/usr/bin"), free_port()
    config = work.write("registry.yml", _config(work, port))
    api, image = f"http://127.0.0.1:{port}/v2", f"docker://127.0.0.1:{port}/{REPOSITORY}"
    deleted, kept = ((work.folder / f"{tag}.tgz").read_bytes() for tag in TAGS)
    with work.running(program, "serve", config), requests.Session() as session:
        wait_until(lambda: _listens(port), "the registry to listen")
        for tag in TAGS:
            _skopeo(work, "copy", "--dest-tls-verify=false", f"tarball:{tag}.tgz", f"{image}:{tag}")
        blob = random_bytes(LAYER_BYTES, seed=len(TAGS))
        location = _upload_in_pieces(session, f"{api}/{REPOSITORY}/blobs/uploads/", blob)
        download = session.get(location, verify=str(work.certificate))
        assert download.url.startswith(work.endpoint)
        assert download.content == blob

        _skopeo(work, "delete", "--tls-verify=false", f"{image}:deleted")
        work.run(program, "garbage-collect", config)
        stored = {key.split("/")[-2] for key in work.keys("docker/registry/v2/blobs/")}
        assert stored & {_sha256(deleted), _sha256(kept)} == {_sha256(kept)}

        assert session.get(f"{api}/_catalog").json()["repositories"] == [REPOSITORY]
        _skopeo(work, "copy", "--src-tls-verify=false", f"{image}:kept", "dir:pulled")
        assert (work.folder / "pulled" / _sha256(kept)).read_bytes() == kept


def _config(work: Workspace, port: int) -> str:
    s3 = {
        "region": REGION,
        "regionendpoint": work.endpoint,
        "bucket": work.bucket,
        "accesskey": work.access_key,
        "secretkey": work.secret_key,
        # Small parts make the registry use multipart uploads and multipart copies for our layers.
        "chunksize": PART_BYTES,
        "multipartcopychunksize": PART_BYTES,
        "multipartcopythresholdsize": PART_BYTES,
    }
    settings = {
        "version": "0.1",
        "log": {"level": "warn", "accesslog": {"disabled": True}},
        "http": {"addr": f"127.0.0.1:{port}", "secret": "secret-of-a-test"},
        "storage": {"delete": {"enabled": True}, "s3": s3},
    }
    return json.dumps(settings)


def _upload_in_pieces(session: requests.Session, url: str, blob: bytes) -> str:
    """Upload a blob, and return its URL. Each small piece makes the registry complete and restart its upload."""

    def send(method: str, url: str, body: bytes = b"") -> str:
        response = session.request(method, url, data=body, headers={"Content-Type": "application/octet-stream"})
        assert response.ok, response.text
        return str(response.headers["Location"])

    url = send("POST", url)
    for start in range(0, len(blob), PIECE_BYTES):
        url = send("PATCH", url, blob[start : start + PIECE_BYTES])
    return send("PUT", f"{url}&digest=sha256:{_sha256(blob)}")


def _skopeo(work: Workspace, *arguments: str) -> None:
    work.run(require("skopeo", how=WITH_CONDA), "--insecure-policy", "--tmpdir", work.folder, *arguments)


def _listens(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def _sha256(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()


APPLICATION = Application("registry", GRANTS, life_cycle, prepare)
