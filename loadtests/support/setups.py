"""The setups in which servers are measured: TLS, a user's policy, a bucket's settings, and how objects were stored."""

from __future__ import annotations

import base64
import json
import secrets
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from ipaddress import IPv4Address
from pathlib import Path

from cryptography import x509

from tests.support.servers import RunningServer
from tests.system.server.certificates import LOCALHOST, LOOPBACK, self_signed

BUCKET_PREFIX, DENIED_FOLDER = "compare-", "private"
USER = "bench"
POLICY = {
    "Version": "2012-10-17",
    "Statement": [
        {"Effect": "Allow", "Action": ["s3:*"], "Resource": [f"arn:aws:s3:::{BUCKET_PREFIX}*"]},
        {
            "Effect": "Deny",
            "Action": ["s3:GetObject", "s3:PutObject"],
            "Resource": [f"arn:aws:s3:::{BUCKET_PREFIX}*/{DENIED_FOLDER}/*"],
        },
    ],
}
HELP = (
    "plain, or any of tls,policy,versions,lifecycle,multipart,sse,key,hook, and disks, nodes or nodes,latency; "
    "'deployed' stands for the first five"
)

_XMLNS = 'xmlns="http://s3.amazonaws.com/doc/2006-03-01/"'
_VERSIONING = f"<VersioningConfiguration {_XMLNS}><Status>Enabled</Status></VersioningConfiguration>"
_LIFECYCLE = (
    f"<LifecycleConfiguration {_XMLNS}><Rule><ID>after-a-year</ID><Status>Enabled</Status>"
    "<Filter><Prefix></Prefix></Filter><Expiration><Days>365</Days></Expiration></Rule></LifecycleConfiguration>"
)
_ENCRYPTION = (
    f"<ServerSideEncryptionConfiguration {_XMLNS}><Rule><ApplyServerSideEncryptionByDefault>"
    "<SSEAlgorithm>AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>"
)


@dataclass(frozen=True)
class Setup:
    """The features that are switched on."""

    tls: bool = False  # with an ECDSA P-256 certificate
    policy: bool = False  # the caller is an IAM user with POLICY instead of root
    versions: bool = False
    lifecycle: bool = False  # each bucket has a rule that applies to all of its objects
    multipart: bool = False  # the large objects that are read were uploaded in parts
    sse: bool = False  # SSE-S3, as the default of each bucket
    key: bool = False  # a master key, without which no bucket may have that default
    hook: bool = False  # BleepStore has an empty before_request hook, so every request passes through Flask
    disks: bool = False  # one machine with four disks
    nodes: bool = False  # four nodes, each with one disk and one worker
    latency: bool = False  # a round trip between nodes takes 1 ms longer

    @property
    def is_redundant(self) -> bool:
        return self.disks or self.nodes

    @property
    def name(self) -> str:
        return ",".join(feature for feature, is_on in asdict(self).items() if is_on) or "plain"

    @property
    def title(self) -> str:
        """The name as people write it."""
        return self.name.replace(DEPLOYED.name, "deployed")

    @property
    def scheme(self) -> str:
        return "https" if self.tls else "http"

    def bucket_settings(self) -> dict[str, bytes]:
        """Return the documents to PUT to a new bucket, by subresource."""
        wanted = (
            ("versioning", _VERSIONING, self.versions),
            ("lifecycle", _LIFECYCLE, self.lifecycle),
            ("encryption", _ENCRYPTION, self.sse),
        )
        return {name: document.encode() for name, document, is_on in wanted if is_on}


PLAIN = Setup()
DEPLOYED = Setup(tls=True, policy=True, versions=True, lifecycle=True, multipart=True)
ENCRYPTED = replace(DEPLOYED, sse=True)
DISKS, NODES = replace(DEPLOYED, disks=True), replace(DEPLOYED, nodes=True)
DEFAULT = (DEPLOYED, ENCRYPTED, DISKS, NODES, replace(NODES, latency=True))


def setup(text: str) -> Setup:
    """Parse a setup's name, as HELP describes it. Raises: ValueError."""
    features = set(text.replace("deployed", DEPLOYED.name).split(",")) - {"plain"}
    places = features & {"disks", "nodes", "latency"}
    if not features <= set(asdict(PLAIN)) or places not in (set(), {"disks"}, {"nodes"}, {"nodes", "latency"}):
        raise ValueError(f"a setup is {HELP}: not {text!r}")
    return Setup(**dict.fromkeys(features, True))


def certificate(directory: Path, addresses: Sequence[str] = ()) -> tuple[Path, Path]:
    """Return the files of a certificate for loopback and `addresses`, and of its key. Writes them if needed."""
    public, private = directory / "public.crt", directory / "private.key"
    if not public.exists():
        directory.mkdir(exist_ok=True)
        pem = self_signed(directory, LOOPBACK, LOCALHOST, *(x509.IPAddress(IPv4Address(each)) for each in addresses))
        key, begin, rest = pem.read_text().partition("-----BEGIN CERTIFICATE")
        pem.unlink()
        private.write_text(key)
        public.write_text(begin + rest)
    return public, private


def master_key() -> str:
    """Return a new master key with its name, in the format that both BleepStore and MinIO accept."""
    return f"bench:{base64.b64encode(secrets.token_bytes(32)).decode()}"


def bleepstore_environ(chosen: Setup, directory: Path) -> dict[str, str]:
    """Return the variables that BleepStore needs for a setup. The certificate is written to `directory`."""
    environ = {"BLEEPSTORE_ENCRYPTION_KEYS": master_key()} if chosen.sse or chosen.key else {}
    if chosen.key:
        environ["BLEEPSTORE_ENCRYPTION_BY_DEFAULT"] = "false"  # as in MinIO, the key alone encrypts nothing
    if chosen.tls:
        public, private = certificate(directory)
        environ |= {"BLEEPSTORE_SERVER_TLS_CERT_FILE": str(public), "BLEEPSTORE_SERVER_TLS_KEY_FILE": str(private)}
    if chosen.hook:
        directory.mkdir(exist_ok=True)
        (directory / "hook.py").write_text("def init_app(app):\n    app.before_request(lambda: None)\n")
        environ["BLEEPSTORE_SERVER_EXTENSION"] = str(directory / "hook.py")
    return environ


def bleepstore_user(server: RunningServer) -> tuple[str, str]:
    """Create the user with POLICY on a BleepStore server. Return the user's access key and secret key."""
    trusted = server.environ.get("BLEEPSTORE_SERVER_TLS_CERT_FILE")
    return iam_user(server.endpoint, (server.access_key, server.secret_key), trusted)


def iam_user(
    endpoint: str, root: tuple[str, str], trusted: str | None, name: str = USER, policy: Mapping[str, object] = POLICY
) -> tuple[str, str]:
    """Create a user through the IAM API, and return its keys. `trusted` is the TLS certificate."""
    import boto3

    iam = boto3.client(
        "iam", "us-east-1", endpoint_url=endpoint, verify=trusted,
        aws_access_key_id=root[0], aws_secret_access_key=root[1],
    )  # fmt: skip
    iam.create_user(UserName=name)
    created = iam.create_policy(PolicyName=name, PolicyDocument=json.dumps(policy))["Policy"]
    iam.attach_user_policy(UserName=name, PolicyArn=created["Arn"])
    key = iam.create_access_key(UserName=name)["AccessKey"]
    iam.close()
    return key["AccessKeyId"], key["SecretAccessKey"]


def minio_user(
    port: int,
    root: tuple[str, str],
    trusted: str | None,
    name: str = USER,
    policy: Mapping[str, object] = POLICY,
    host: str = "127.0.0.1",
) -> tuple[str, str]:
    """Create a user through MinIO's admin API, and return its keys. `trusted` is the TLS certificate."""
    import urllib3
    from minio import MinioAdmin
    from minio.credentials.providers import StaticProvider

    secret_key = secrets.token_hex(16)
    with urllib3.PoolManager(ca_certs=trusted) as pool:
        admin = MinioAdmin(
            endpoint=f"{host}:{port}", credentials=StaticProvider(*root), secure=bool(trusted), http_client=pool
        )
        admin.user_add(name, secret_key)
        admin.policy_add(name, policy=dict(policy))
        admin.policy_set(name, user=name)
    return name, secret_key
