"""Send single requests to a server, and check that it does the work that a benchmark claims to measure."""

from __future__ import annotations

import http.client
import re
import shutil
import ssl
import subprocess
from typing import NamedTuple

from loadtests.support import wrk
from loadtests.support.client import GROUP, TIMEOUT_S, Target, connect
from loadtests.support.peers import Server
from loadtests.support.setups import DENIED_FOLDER

RESUMPTIONS = 10  # enough connections to reach more than one worker


class StageFailed(RuntimeError):
    """The server rejected a request or returned a wrong response. The message includes the response."""


class Answer(NamedTuple):
    status: int
    headers: http.client.HTTPMessage
    content: bytes


def ask(target: Target, request: bytes) -> Answer:
    """Send a request on a new connection."""
    with connect(target) as sock:
        sock.sendall(request)
        response = http.client.HTTPResponse(sock, method=request[: request.index(b" ")].decode())
        response.begin()
        return Answer(response.status, response.headers, response.read())


def check_deny(server: Server, bucket: str) -> None:
    """Check that the policy's Deny applies to the caller. Raises: StageFailed."""
    path = f"/{bucket}/{DENIED_FOLDER}/key"
    ask(server.target, (server.root or server.signer).head("PUT", path, 0))  # a missing object could be a 404
    for method, length in (("PUT", 0), ("GET", None)):
        answer = ask(server.target, server.signer.head(method, path, length, in_header=True))
        if b"<Code>AccessDenied</Code>" not in answer.content:
            raise StageFailed(f"{server.name} answered a {method} that the policy denies with {answer.status}")


def check_object(server: Server, answer: Answer, ending: bytes = b"") -> None:
    """Check that a GET's body has this ending, and that the object is stored as the setup says. Raises: StageFailed."""
    if answer.status not in (200, 206) or not answer.content.endswith(ending):
        raise StageFailed(f"{server.name} did not return what was written: {answer.status} {answer.content[:300]!r}")
    if server.setup.versions and answer.headers.get("x-amz-version-id", "null") == "null":
        raise StageFailed(f"{server.name} returned an object without a version")
    if server.setup.lifecycle and "x-amz-expiration" not in answer.headers:
        raise StageFailed(f"{server.name} returned an object that no lifecycle rule applies to")
    if server.setup.sse and answer.headers.get("x-amz-server-side-encryption") != "AES256":
        raise StageFailed(f"{server.name} returned an object that is not encrypted")


def negotiated(target: Target) -> str:
    """Describe the negotiated protocol, cipher and key exchange, and whether the server resumes sessions."""
    session, resumed = None, 0
    for _ in range(RESUMPTIONS + 1):
        with connect(target, session) as sock:
            assert isinstance(sock, ssl.SSLSocket)
            sock.sendall(b"OPTIONS / HTTP/1.1\r\nHost: %b\r\n\r\n" % target.host.encode())
            sock.recv(1 << 16)  # session tickets arrive after the handshake
            session, resumed = sock.session, resumed + bool(sock.session_reused)
            cipher, protocol, _ = sock.cipher() or ("", "", 0)
    groups = f"{wrk.GROUP} with wrk, {GROUP} with our own client, {_system_group(target)} in the -system cases"
    return f"{protocol}, {cipher}, {groups}, resumed {resumed} of {RESUMPTIONS} sessions"


def _system_group(target: Target) -> str:
    """Return the key exchange that results from the machine's OpenSSL configuration. `ssl` does not report it."""
    if shutil.which("openssl") is None:
        return "unknown"
    command = ["openssl", "s_client", "-brief", "-connect", f"{target.host}:{target.port}"]
    said = subprocess.run(command, input="", capture_output=True, text=True, check=False, timeout=TIMEOUT_S)
    found = re.search(r"(?:Temp Key|group): (?:ECDH, )?([\w-]+)", said.stderr)
    return found[1] if found else "unknown"
