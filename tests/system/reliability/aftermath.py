"""Checks to run after a kill storm: listings, fsck, and no unneeded files left after the sweep (R-02, R-27)."""

from __future__ import annotations

import hashlib
import subprocess
from collections.abc import Iterable, Mapping
from pathlib import Path

from tests import ROOT
from tests.api.s3.raw import NAMESPACE
from tests.support.data_files import blob_files
from tests.support.servers import RunningServer
from tests.support.waiting import let_pass
from tests.system.reliability.caller import Caller
from tests.system.reliability.crashes.history import History, State
from tests.system.reliability.crashes.writers import BUCKET, read_target

COMMAND_TIMEOUT_S = 120.0
NO_GRACE = ("--storage.garbage_grace_s", "0", "--storage.orphan_grace_s", "1", "--storage.orphan_keep_s", "0")
ORPHAN_AGE_S = 1.1


def complaints_of_listing(server: RunningServer, history: History) -> list[str]:
    """Return the differences between the bucket's listing and the results of reading each key."""
    listed: dict[str, tuple[str, int]] = {}
    start_after = ""
    with Caller(server) as caller:
        while True:
            page = caller.call("GET", f"/{BUCKET}?list-type=2&start-after={start_after.replace('/', '%2F')}")
            for each in page.xml.iter(f"{NAMESPACE}Contents"):
                key, etag, size = (each.findtext(f"{NAMESPACE}{name}") or "" for name in ("Key", "ETag", "Size"))
                listed[key] = (etag.strip('"'), int(size))
                start_after = key
            if page.text("IsTruncated") != "true":
                break
    expected = {key: (state.etag, state.size_bytes) for key, state in history.states().items()}
    different = sorted(key for key in listed.keys() | expected.keys() if listed.get(key) != expected.get(key))
    return [f"listing: {key} is {listed.get(key)}, not {expected.get(key)}" for key in different]


def complaints_of_versions(server: RunningServer, versions: Mapping[str, State]) -> list[str]:
    """Return a message for each acknowledged version that is missing or has changed."""
    with Caller(server) as caller:
        return [
            f"version: {target} is not {state}"
            for target, state in versions.items()
            if read_target(caller, target) != state
        ]


def abort_uploads(server: RunningServer) -> int:
    """Abort all incomplete multipart uploads, and return their number."""
    count = 0
    with Caller(server) as caller:
        while True:
            page = caller.call("GET", f"/{BUCKET}?uploads")
            uploads = list(page.xml.iter(f"{NAMESPACE}Upload"))
            for each in uploads:
                key, upload_id = (each.findtext(f"{NAMESPACE}{name}") for name in ("Key", "UploadId"))
                reply = caller.call("DELETE", f"/{BUCKET}/{key}?uploadId={upload_id}")
                assert reply.status == 204, reply
            count += len(uploads)
            if page.text("IsTruncated") != "true":
                return count


def run(server: RunningServer, command: str, *flags: str) -> str:
    """Run a `bleepstore` command on the server's data and return its standard output. The exit code must be 0."""
    return completed(server, command, *flags).stdout


def completed(server: RunningServer, command: str, *flags: str) -> subprocess.CompletedProcess[str]:
    """Run a command like `run`, but return the completed process so that tests can read its standard error."""
    arguments = [server.command()[0], "-m", "bleepstore", command, "--data-dir", str(server.data_dir), *flags]
    done = subprocess.run(
        arguments, cwd=ROOT, env=server.environment(), capture_output=True, text=True, timeout=COMMAND_TIMEOUT_S
    )
    assert done.returncode == 0, f"{command} ended with {done.returncode}:\n{done.stdout}{done.stderr}"
    return done


def without_progress(errors: str) -> str:
    """Return a command's standard error without the progress lines that it prints if it runs for over a second."""
    return "".join(line for line in errors.splitlines(keepends=True) if not line.startswith("… "))


def sweep(server: RunningServer, *flags: str) -> str:
    """Run the sweep without a grace period, and return its output."""
    let_pass(ORPHAN_AGE_S)  # file timestamps come from the kernel's clock
    return run(server, "sweep", *NO_GRACE, *flags)


def complaints_of_disk(directory: Path, states: Iterable[State]) -> list[str]:
    """Return the differences between the blob files on disk and the blobs that live objects need.

    Every body was random, so its digest identifies its file.
    """
    found: dict[str, list[str]] = {}
    for path in blob_files(directory):
        found.setdefault(hashlib.md5(path.read_bytes()).hexdigest(), []).append(path.name)
    needed = {digest for state in states for digest in state.blobs}
    too_many = [f"disk: {name} is not needed" for digest in found.keys() - needed for name in found[digest]]
    too_many += [f"disk: {names} are alike" for names in found.values() if len(names) > 1]
    return too_many + [f"disk: nothing holds the bytes {digest}" for digest in needed - found.keys()]
