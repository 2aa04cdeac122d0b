"""The AWS SDK for Java 2: its transfer manager, on the client of the Common Runtime and on the Java client."""

from __future__ import annotations

from tests.clients.applications import java
from tests.clients.applications.workspace import Application, Grant, Workspace, random_bytes

GRANTS = (Grant("ListBucket"), Grant("GetObject PutObject GetObjectTagging PutObjectTagging AbortMultipartUpload", "*"))


def prepare(work: Workspace) -> None:
    for number in range(20):
        work.write(f"source/a b/{number}", f"file {number}")
    work.write("source/a b/ü/c++ 100%&=(x)~.txt", "odd")
    work.write("source/empty", "")
    work.write("source/large", random_bytes(12_000_001))
    java.prepare(work, "java-sdk")


def life_cycle(work: Workspace) -> None:
    java.run_tests(work, "Transfers")
    assert work.files("crt") == work.files("java") == work.files("source")


APPLICATION = Application("java-sdk", GRANTS, life_cycle, prepare)
