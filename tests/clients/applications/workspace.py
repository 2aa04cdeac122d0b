"""What an application is given: a folder, a bucket, and a user who may do only what the application needs."""

from __future__ import annotations

import os
import random
import secrets
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from loadtests.support import setups
from loadtests.support.peers import REGION, Server
from tests.support.servers import boto_client

PROGRAMS = Path(__file__).with_name("programs")
OUTPUT_SHOWN_MAX = 8_000  # characters of a failed command's output

Word = str | Path


@dataclass(frozen=True)
class Grant:
    """A statement of a policy. It allows actions on the objects that match `keys`, or else on the bucket."""

    actions: str  # separated by spaces, without "s3:"
    keys: str = ""
    condition: Mapping[str, object] | None = None

    def statement(self, bucket: str) -> dict[str, object]:
        return {
            "Effect": "Allow",
            "Action": [f"s3:{action}" for action in self.actions.split()],
            "Resource": [f"arn:aws:s3:::{bucket}" + (f"/{self.keys}" if self.keys else "")],
            **({"Condition": self.condition} if self.condition else {}),
        }


READ_AND_WRITE = (Grant("ListBucket"), Grant("GetObject PutObject DeleteObject AbortMultipartUpload", "*"))


@dataclass(frozen=True)
class Application:
    """`prepare` creates local files, and sends no request. `life_cycle` checks its results, and works on MinIO too."""

    name: str
    grants: Sequence[Grant]
    life_cycle: Callable[[Workspace], None]
    prepare: Callable[[Workspace], None] = lambda _: None
    has_object_lock: bool = False


@dataclass
class Workspace:
    folder: Path
    port: int
    bucket: str  # also the name of the user
    access_key: str
    secret_key: str
    root: Any  # a boto3 client, to check the bucket independently of the application
    environ: dict[str, str] = field(init=False)

    def __post_init__(self) -> None:
        self.environ = {
            "PATH": os.environ["PATH"],
            "LANG": "C.UTF-8",
            "HOME": str(self.folder),
            "TMPDIR": str(self.folder),
            "BUCKET": self.bucket,
            "AWS_ENDPOINT_URL": self.endpoint,
            "AWS_REGION": REGION,
            "AWS_ACCESS_KEY_ID": self.access_key,
            "AWS_SECRET_ACCESS_KEY": self.secret_key,
            "SSL_CERT_FILE": str(self.certificate),
            "AWS_EC2_METADATA_DISABLED": "true",
            "DO_NOT_TRACK": "1",
        }

    @property
    def endpoint(self) -> str:
        return f"https://127.0.0.1:{self.port}"

    @property
    def certificate(self) -> Path:
        return self.folder / "server.crt"

    def run(self, *command: Word, stdin: bytes = b"", user: int | None = None) -> bytes:
        """Run a command in the folder, and return its output. Raises: AssertionError with the output, if it fails."""
        done = subprocess.run(command, cwd=self.folder, env=self.environ, input=stdin, user=user, capture_output=True)
        said = b"\n".join(each[-OUTPUT_SHOWN_MAX:] for each in (done.stdout, done.stderr)).decode(errors="replace")
        assert done.returncode == 0, f"{' '.join(map(str, command))} exited with {done.returncode}:\n{said}"
        return done.stdout

    @contextmanager
    def running(self, *command: Word, user: int | None = None) -> Iterator[subprocess.Popen[bytes]]:
        """Run a service during the block, then kill it with its children. If the block fails, show its log."""
        with tempfile.TemporaryFile() as log:
            process = subprocess.Popen(
                command, cwd=self.folder, env=self.environ, user=user, stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                start_new_session=True,
            )  # fmt: skip
            try:
                yield process
            except Exception as error:
                log.seek(0)
                error.add_note(f"Log of {command[0]}:\n{log.read()[-OUTPUT_SHOWN_MAX:].decode(errors='replace')}")
                raise
            finally:
                with suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)
                process.wait()

    def write(self, name: str, content: str | bytes) -> Path:
        path = self.folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content.encode() if isinstance(content, str) else content)
        return path

    def files(self, name: str) -> dict[Path, bytes]:
        """Return the content of every file below a folder, by relative path."""
        top = self.folder / name
        return {path.relative_to(top): path.read_bytes() for path in top.rglob("*") if path.is_file()}

    def keys(self, prefix: str = "") -> set[str]:
        pages = self.root.get_paginator("list_objects_v2").paginate(Bucket=self.bucket, Prefix=prefix)
        return {each["Key"] for page in pages for each in page.get("Contents", ())}


@contextmanager
def prepared(application: Application, server: Server) -> Iterator[Workspace]:
    """Create a new bucket, user and folder for an application, and prepare it. The server must use TLS."""
    assert server.certificate is not None
    bucket, trusted = f"{application.name}-{secrets.token_hex(4)}", str(server.certificate)
    policy = {"Version": "2012-10-17", "Statement": [grant.statement(bucket) for grant in application.grants]}
    endpoint, root_keys = server.signer.endpoint, (server.signer.access_key, server.signer.secret_key)
    if server.name == "minio":
        keys = setups.minio_user(server.target.port, root_keys, trusted, bucket, policy)
    else:
        keys = setups.iam_user(endpoint, root_keys, trusted, bucket, policy)
    # The folder is not below pytest's, which PostgreSQL's user may not enter.
    with (
        tempfile.TemporaryDirectory(prefix=f"{application.name}-") as folder,
        closing(boto_client(endpoint, *root_keys, verify=trusted)) as root,
    ):
        root.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=application.has_object_lock)
        work = Workspace(Path(folder), server.target.port, bucket, *keys, root)
        shutil.copyfile(trusted, work.certificate)
        application.prepare(work)
        yield work


def random_bytes(size_bytes: int, seed: int = 0) -> bytes:
    return random.Random(seed).randbytes(size_bytes)
