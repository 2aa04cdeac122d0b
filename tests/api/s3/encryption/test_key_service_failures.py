"""Tests key management services that fail, hang or use a private CA."""

from __future__ import annotations

import json
import ssl
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest
from botocore.exceptions import ClientError

from bleepstore.core.encryption.data_keys import THREAD_WAIT_MAX_S
from bleepstore.domain.errors import S3Error, ServiceUnavailable
from bleepstore.keys import aws
from bleepstore.keys.base import KeyUnavailable, MasterKeys
from bleepstore.keys.vault import Transit
from bleepstore.runtime import REMOTE_THREADS
from tests.api.s3.conftest import ring
from tests.api.s3.encryption.key_services import IDENTITY, KMS
from tests.conftest import StartServer
from tests.support.guard.long_timeouts import real_timeouts
from tests.support.waiting import NEVER_S, takes_at_least, wait_until
from tests.system.server.certificates import LOOPBACK, self_signed

WRAPPED = {"CiphertextBlob": "AAAA", "KeyId": "main", "data": {"ciphertext": "vault:v1:AAAA"}}  # for both protocols


class Service(ThreadingHTTPServer):
    """A fake service that sends `answer` in response to every request, and hangs while `answering` is cleared."""

    daemon_threads = True
    request_queue_size = 2 * REMOTE_THREADS

    def __init__(self, certificate: Path | None = None) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        if certificate is not None:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(certificate)
            self.socket = context.wrap_socket(self.socket, server_side=True)
        self.url = f"{'http' if certificate is None else 'https'}://127.0.0.1:{self.server_port}"
        self.answer: tuple[int, object] = 200, WRAPPED
        self.asked: list[str] = []
        self.answering = threading.Event()
        self.answering.set()
        threading.Thread(target=self.serve_forever, args=(0.01,), daemon=True).start()

    def close(self) -> None:
        self.answering.set()
        self.shutdown()
        self.server_close()


class _Handler(BaseHTTPRequestHandler):
    server: Service

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        self.server.asked.append(self.path)
        self.server.answering.wait()
        status, said = self.server.answer
        body = said if isinstance(said, bytes) else json.dumps(said).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: object) -> None:
        """Print nothing."""


@pytest.fixture
def service() -> Iterator[Service]:
    with closing(Service()) as made:
        yield made


@pytest.fixture(autouse=True)
def _one_patient_attempt(monkeypatch: pytest.MonkeyPatch) -> None:
    for name, value in (IDENTITY | {"VAULT_TOKEN": "token"}).items():
        monkeypatch.setenv(name, value)
    monkeypatch.setattr("boto3.DEFAULT_SESSION", None)  # the default session caches credentials
    monkeypatch.setattr("bleepstore.keys.aws.ATTEMPTS_MAX", 1)
    monkeypatch.setattr("bleepstore.keys.aws.TIMEOUT_S", NEVER_S)
    monkeypatch.setattr("bleepstore.keys.vault.TIMEOUT_S", NEVER_S)


def client_of(kind: str, service: Service) -> MasterKeys:
    return aws.AwsKms("main", "eu-west-1", service.url) if kind == "aws" else Transit("main", service.url, "")


def failure(masters: MasterKeys) -> S3Error:
    with pytest.raises(S3Error) as raised:
        masters.wrap(bytes(32), "", "")
    return raised.value


def test_transient_aws_kms_errors_are_logged_and_become_service_unavailable(
    service: Service, caplog: pytest.LogCaptureFixture
) -> None:
    masters = client_of("aws", service)
    for status, said, event in (
        (500, {"__type": "InternalFailure"}, "kms.failed"),
        (503, {"__type": "ServiceUnavailable"}, "kms.failed"),
        (502, b"<html>Bad Gateway</html>", "kms.failed"),
        (429, {}, "kms.failed"),
        (400, {"__type": "ThrottlingException"}, "kms.failed"),
        (400, {"__type": "ExpiredTokenException"}, "kms.credentials_refused"),
        (400, {"__type": "UnrecognizedClientException"}, "kms.credentials_refused"),
    ):
        service.answer = status, said
        caplog.clear()
        assert isinstance(failure(masters), ServiceUnavailable), said
        assert event in caplog.messages
    for code in ("NotFoundException", "DisabledException", "AccessDeniedException"):
        service.answer = 400, {"__type": code}
        assert isinstance(failure(masters), KeyUnavailable), code


def test_transient_vault_errors_are_logged_and_become_service_unavailable(
    service: Service, caplog: pytest.LogCaptureFixture
) -> None:
    masters = client_of("vault", service)
    for status, error in ((503, "Vault is sealed"), (500, "internal error"), (429, "rate limit quota exceeded")):
        service.answer = status, {"errors": [error]}
        assert isinstance(failure(masters), ServiceUnavailable)
        assert vars(caplog.records[-1])["reason"] == f"{status} {error}"


def test_vault_rejection_names_the_key_on_one_line(service: Service) -> None:
    service.answer = 400, {"errors": ["1 error occurred:\n\t* encryption key not found\n\n"]}
    refusal = failure(client_of("vault", service))
    assert refusal.message == "Vault refused the key main: 1 error occurred: * encryption key not found"


def test_vaults_token_may_end_with_a_newline(service: Service, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("VAULT_TOKEN", "token\n")
    assert client_of("vault", service).wrap(bytes(32), "", "").key_id == "main"


@pytest.mark.parametrize("text", ["s3cret\nsecond", '{"token": "s3cret"}', "s3cret\u20ac"])
def test_malformed_token_file_is_reported_without_calling_vault_or_leaking_the_token(
    text: str, service: Service, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    (tmp_path / "token").write_bytes(text.encode())
    refusal = failure(Transit("main", service.url, str(tmp_path / "token")))
    assert isinstance(refusal, ServiceUnavailable)
    assert "must hold only Vault's token" in refusal.message
    assert caplog.messages == ["kms.credentials_refused"]
    assert "s3cret" not in f"{refusal.message} {vars(caplog.records[0])}"
    assert not service.asked


@pytest.mark.ci
@pytest.mark.parametrize("general", ["REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE"])
@pytest.mark.parametrize(("kind", "variable"), [("vault", "VAULT_CACERT"), ("aws", "AWS_CA_BUNDLE")])
def test_service_specific_ca_bundle_overrides_the_general_one(
    kind: str, variable: str, general: str, monkeypatch: pytest.MonkeyPatch, tmp_path_factory: pytest.TempPathFactory
) -> None:
    right, wrong = (self_signed(tmp_path_factory.mktemp("ca"), LOOPBACK) for _ in range(2))
    monkeypatch.delenv("REQUESTS_CA_BUNDLE", raising=False)
    with closing(Service(right)) as service:
        monkeypatch.setenv(variable, str(right))
        monkeypatch.setenv(general, str(wrong))
        assert client_of(kind, service).wrap(bytes(32), "", "").key_id == "main"
        monkeypatch.setenv(variable, str(wrong))
        monkeypatch.setenv(general, str(right))
        assert isinstance(failure(client_of(kind, service)), ServiceUnavailable)


@pytest.mark.full
@pytest.mark.parametrize("kind", ["aws", "vault"])
def test_hanging_key_service_blocks_only_sse_kms_requests(
    start_server: StartServer, service: Service, kind: str
) -> None:
    settings = {"KMS": kind, "KMS_KEY_ID": "main", "KMS_REGION": "eu-west-1", "KMS_ENDPOINT_URL": service.url}
    environ = {f"BLEEPSTORE_ENCRYPTION_{name}": value for name, value in (settings | {"KEYS": ring("own")}).items()}
    server = start_server(environ=environ | IDENTITY | real_timeouts("core.encryption.data_keys"))
    s3 = server.client(max_pool_connections=2 * REMOTE_THREADS)
    s3.create_bucket(Bucket="b-ucket")
    service.answering.clear()
    with ThreadPoolExecutor(REMOTE_THREADS) as pool:
        try:
            waiting = [
                pool.submit(s3.put_object, Bucket="b-ucket", Key=str(n), Body=b"k", **KMS)
                for n in range(REMOTE_THREADS)
            ]
            wait_until(lambda: len(service.asked) == REMOTE_THREADS, "all threads to wait for the service")
            for encryption in ({}, {"ServerSideEncryption": "AES256"}):
                s3.put_object(Bucket="b-ucket", Key="other", Body=bytes(1 << 20), **encryption)
                assert s3.get_object(Bucket="b-ucket", Key="other")["Body"].read() == bytes(1 << 20)
            with takes_at_least(THREAD_WAIT_MAX_S - 1), pytest.raises(ClientError, match="SlowDown"):
                s3.put_object(Bucket="b-ucket", Key="late", Body=b"k", **KMS)
        finally:
            service.answering.set()
        assert {each.result()["SSEKMSKeyId"] for each in waiting} == {"main"}
