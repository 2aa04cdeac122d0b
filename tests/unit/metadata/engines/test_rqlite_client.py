"""How the rqlite client classifies responses, and how it verifies nodes over TLS."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest
from cryptography import x509

from bleepstore.config.kinds import ConfigError
from bleepstore.config.sections.metadata import Raft
from bleepstore.metadata.base import MetadataUnavailable, OutcomeUnknown
from bleepstore.metadata.rqlite import client as rqlite_client
from bleepstore.metadata.rqlite.client import RqliteClient, StatementFailed
from bleepstore.metadata.rqlite.store import client_of
from tests.contract.patience import lift, set_default
from tests.support.databases import Database, Rqlite
from tests.support.fault_proxy import ALWAYS, Action, Exchange, Fault, FaultProxy, answer, hang
from tests.support.ports import free_port
from tests.support.waiting import NEVER_S, PATIENCE_S
from tests.system.server.certificates import self_signed

WRITE = [("DELETE FROM notes", {})]
DONE = b'{"results": [{"rows_affected": 1}]}'


def raw(response: bytes) -> Action:
    def act(exchange: Exchange) -> None:
        exchange.body()
        exchange.client.sendall(response)

    return act


def redirect(url: str) -> Action:
    return raw(f"HTTP/1.1 301 Moved\r\nLocation: {url}/db/execute\r\nConnection: close\r\n\r\n".encode())


def ok(document: object) -> Action:
    return answer(200, json.dumps(document).encode())


def imitated_node() -> FaultProxy:
    """Return a proxy without a service behind it. Every response comes from a fault."""
    proxy = FaultProxy(f"http://127.0.0.1:{free_port()}")
    proxy.add(Fault(answer(503), contains=("/nodes",), times=ALWAYS))
    return proxy


@pytest.fixture
def node(monkeypatch: pytest.MonkeyPatch) -> Iterator[FaultProxy]:
    """Yield an imitated node. Clients make a single attempt, and wait for it without a limit."""
    lift(monkeypatch, rqlite_client, "CONNECT_MAX_S", "CHECK_MAX_S")
    set_default(monkeypatch, RqliteClient._send, "wait_max_s", NEVER_S)
    monkeypatch.setattr(rqlite_client, "DEADLINE_S", -1.0)
    with imitated_node() as proxy:
        yield proxy


FAILURES = {
    "no leader": (answer(503, b"leader not found\n"), MetadataUnavailable),
    "not the leader": (ok({"results": [], "error": "not leader"}), MetadataUnavailable),
    "not open": (ok({"results": [], "error": "store not open"}), MetadataUnavailable),
    "wrong password": (answer(401), MetadataUnavailable),
    "deposed": (ok({"results": [], "error": "leadership lost while committing log"}), OutcomeUnknown),
    "a proxy's 503": (answer(503), OutcomeUnknown),
    "a proxy's 504": (answer(504, b'"timeout"'), OutcomeUnknown),
    "reset": (Exchange.reset, OutcomeUnknown),
    "truncated": (raw(b"HTTP/1.1 200 OK\r\nContent-Length: 99\r\n\r\n" + DONE), OutcomeUnknown),
    "not HTTP": (raw(b"SSH-2.0\r\n\r\n"), OutcomeUnknown),
    "full disk": (ok({"results": [{"error": "database or disk is full"}]}), OutcomeUnknown),
    "rejected": (ok({"results": [{"error": "CHECK constraint failed: no_such_key"}]}), StatementFailed),
}


@pytest.mark.parametrize("failure", FAILURES)
def test_a_write_counts_as_not_applied_only_if_the_response_proves_it(node: FaultProxy, failure: str) -> None:
    """C-05. Fails if `_NOT_WRITTEN` is empty or matches everything."""
    action, raised = FAILURES[failure]
    node.add(Fault(action, times=ALWAYS))
    with closing(RqliteClient([node.url])) as client, pytest.raises(raised):
        client.execute(WRITE)


def test_a_write_that_hangs_has_an_unknown_outcome(node: FaultProxy, monkeypatch: pytest.MonkeyPatch) -> None:
    """C-05"""
    set_default(monkeypatch, RqliteClient._send, "wait_max_s", 0.1)
    node.add(Fault(hang, times=ALWAYS))
    with closing(RqliteClient([node.url])) as client, pytest.raises(OutcomeUnknown):
        client.execute(WRITE)


def test_a_write_is_not_applied_if_no_connection_opens_or_every_node_redirects(node: FaultProxy) -> None:
    """C-05"""
    node.add(Fault(redirect(node.url), times=ALWAYS))
    with closing(RqliteClient([node.url])) as client:
        with pytest.raises(MetadataUnavailable):
            client.execute(WRITE)
        node.go_away()
        with pytest.raises(MetadataUnavailable):
            client.execute(WRITE)


def test_a_redirect_leads_to_a_node_that_is_not_configured(node: FaultProxy) -> None:
    """C-05. The second write goes there directly."""
    chunked = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nConnection: close\r\n\r\n"
    chunked += b"3\r\n%s\r\n%x\r\n%s\r\n0\r\n\r\n" % (DONE[:3], len(DONE) - 3, DONE[3:])
    with imitated_node() as leader, closing(RqliteClient([node.url])) as client:
        node.add(Fault(redirect(leader.url)))
        leader.add(Fault(raw(chunked), method="POST", times=2))
        assert client.execute(WRITE) == client.execute(WRITE) == [{"rows_affected": 1}]
        assert node.count() == 1


def test_with_a_ca_file_no_request_goes_to_a_plain_http_address(node: FaultProxy, tmp_path: Path) -> None:
    client = RqliteClient([node.url], "user", "password", ca_file=str(self_signed(tmp_path)))
    with pytest.raises(MetadataUnavailable) as refused:
        client.execute(WRITE)
    assert "HTTPS" in refused.value.advice
    assert node.seen == []


def test_unusable_tls_settings_are_rejected_by_name(tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match="must all start with https"):
        client_of(Raft(urls=("http://127.0.0.1:1",), tls_server_name="rqlite"))
    with pytest.raises(ConfigError, match="ca_file: cannot read"):
        client_of(Raft(urls=("https://127.0.0.1:1",), ca_file=str(tmp_path / "missing.pem")))


@pytest.mark.full
def test_a_node_needs_a_certificate_from_the_ca_with_the_expected_name(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    lift(monkeypatch, rqlite_client, "CONNECT_MAX_S")
    (tmp_path / "other").mkdir()
    ours, other = (str(self_signed(each, x509.DNSName("cluster"))) for each in (tmp_path, tmp_path / "other"))
    server = Rqlite(tmp_path)
    urls = (server.url.replace("http:", "https:"),)
    try:
        Database.start(server, "-http-cert", ours, "-http-key", ours)
        monkeypatch.setattr(rqlite_client, "DEADLINE_S", PATIENCE_S)
        with closing(client_of(Raft(urls=urls, ca_file=ours, tls_server_name="cluster"))) as client:
            assert client.query("SELECT length(:text)", {"text": "x" * 1_000_000}) == [[1_000_000]]
        monkeypatch.setattr(rqlite_client, "DEADLINE_S", -1.0)
        for ca_file, name in ((ours, ""), (ours, "another"), (other, "cluster"), ("", "cluster")):
            with pytest.raises(MetadataUnavailable) as refused:
                client_of(Raft(urls=urls, ca_file=ca_file, tls_server_name=name)).execute(WRITE)
            assert "CERTIFICATE_VERIFY_FAILED" in refused.value.advice
    finally:
        server.kill9()
