"""Hadoop's S3A: the contract tests of Hadoop's file systems, and a job with the magic committer."""

from __future__ import annotations

from loadtests.support.peers import REGION
from tests.clients.applications import java
from tests.clients.applications.workspace import Application, Grant, Workspace

GRANTS = (
    Grant("ListBucket ListBucketMultipartUploads"),
    Grant("GetObject PutObject DeleteObject AbortMultipartUpload", "*"),
)
# The contract tests check what a file system declares about itself.
TRAITS_OF_S3A = (
    "create-file-under-file-allowed", "create-visibility-delayed", "is-blobstore", "is-case-sensitive",
    "rejects-seek-past-eof", "rename-creates-dest-dirs", "rename-remove-dest-if-empty-dir", "supports-getfilestatus",
    "supports-multipartuploader", "supports-seek", "supports-seek-on-closed-file", "supports-strict-exceptions",
    "supports-unbuffer", "test.root-tests-enabled", "vector-io-early-eof-check",
)  # fmt: skip


def prepare(work: Workspace) -> None:
    settings = {
        "fs.s3a.endpoint": work.endpoint,
        "fs.s3a.endpoint.region": REGION,
        "fs.s3a.path.style.access": "true",
        "fs.s3a.access.key": work.access_key,
        "fs.s3a.secret.key": work.secret_key,
        "fs.s3a.aws.credentials.provider": "org.apache.hadoop.fs.s3a.SimpleAWSCredentialsProvider",
        "fs.s3a.retry.limit": 2,
        "fs.s3a.multipart.size": "5M",
        "hadoop.tmp.dir": work.folder / "tmp",
        "fs.contract.test.fs.s3a": f"s3a://{work.bucket}/",
        "fs.contract.test.random-seek-count": 100,
        **{f"fs.contract.{trait}": "true" for trait in TRAITS_OF_S3A},
    }
    lines = [f"<property><name>{name}</name><value>{value}</value></property>" for name, value in settings.items()]
    work.write("classes/core-site.xml", "\n".join(["<configuration>", *lines, "</configuration>"]))
    work.write("classes/log4j.properties", "log4j.rootLogger=OFF")
    java.prepare(work, "hadoop")


def life_cycle(work: Workspace) -> None:
    java.run_tests(work, "Contracts", "MagicCommitter")


APPLICATION = Application("hadoop", GRANTS, life_cycle, prepare)
