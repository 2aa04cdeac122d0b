"""Validates the configuration as a whole, after each setting is parsed: users, credentials, addresses and TLS files."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import fields
from importlib.util import find_spec

from bleepstore.config.checks import backends, unused
from bleepstore.config.kinds import ConfigError, Given, host_and_port, source_of, walk
from bleepstore.config.model import Config
from bleepstore.config.paths.relative import METADATA_PATHS
from bleepstore.config.sections import backup
from bleepstore.config.values.addresses import domains_in, is_loopback
from bleepstore.config.values.users import User
from bleepstore.domain.names import canonical_id
from bleepstore.util import extras
from bleepstore.util.syscalls import IS_LINUX
from bleepstore.util.text_files import read_bytes

ROOT_NAME = "root"
MASK = "********"  # printed by `config show` in place of a secret
_MASKED_LOGIN = f"://{MASK}@"


def check(config: Config, given: Mapping[str, Given]) -> None:
    """Reject a configuration that cannot work or is unsafe. Raises: ConfigError."""
    data = {each.path: each.default for each in walk(config) if each.path in METADATA_PATHS.values()}
    data["storage.local.root_dir"] = config.storage.local.root_dir
    for path, value in (("server.host", config.server.host), *data.items()):
        if not value:
            raise ConfigError(f"{source_of(given, path)}: must not be empty")
    if config.cluster.read_consistency != "linearizable" and config.metadata.engine != "raft":
        raise ConfigError(
            f"{source_of(given, 'cluster.read_consistency')}: applies only to metadata.engine: raft; "
            f"{config.metadata.engine} always shows every acknowledged write"
        )
    backends.check(config, source_of(given, "storage.backends"))
    unused.check(config, given)
    _check_encryption(config, given)
    _check_backup(config, given)
    _check_tls(config, given)
    config.client.check()
    _check_listeners(config, given)
    _check_grpc(config, given)
    _check_single_process(config, given)
    _check_domains(config, given)
    _check_users(config, given)
    _check_openid(config, given)
    _check_masks(config, given)
    _check_default_credentials(config)
    for each in config.observability.audit_targets:
        if dict(each.options).get("format", "stream") != "stream":
            raise ConfigError(f"observability.audit_targets: {each.name}.format must be stream; the others hold events")
    if config.queue.enabled:
        from bleepstore.config.values.queue_target import target_of

        target_of(config.queue)


def _check_single_process(config: Config, given: Mapping[str, Given]) -> None:
    if config.server.workers != 0:
        return
    for feature, is_used in (
        ("cluster.peers", config.is_cluster),
        ("keeping the metadata on storage.erasure.disks", config.manages_rqlite),
        ("storage.backend: tiered", config.storage.backend == "tiered"),
        ("server.grpc_bind", config.server.grpc_bind),
    ):
        if is_used:
            raise ConfigError(
                f"{source_of(given, 'server.workers')}: 0 means a single process, but {feature} needs several. "
                "Use 1 or more workers, or auto"
            )


def _check_masks(config: Config, given: Mapping[str, Given]) -> None:
    """Reject masked secrets, which appear if the output of `config show` is used as a configuration file."""
    secrets = [
        (source_of(given, each.path), each.default)
        for each in walk(config)
        if each.is_secret or _MASKED_LOGIN in str(each.default)
    ]
    secrets += [(f"the secret key of {user.name}", user.secret_key) for user in config.auth.users]
    secrets += [
        (f"{backend.name}: {path}", value) for backend in config.storage.backends for path, value in backend.values
    ]
    secrets += [(f"{one.name}: {each.path}", each.default) for one in config.storage.origins for each in walk(one)]
    for source, secret in secrets:
        if secret == MASK or _MASKED_LOGIN in str(secret):
            raise ConfigError(f"{source}: {MASK} is the mask that `config show` prints; replace it with the secret")


def _check_users(config: Config, given: Mapping[str, Given]) -> None:
    auth = config.auth
    for path, value in (("auth.access_key", auth.access_key), ("auth.secret_key", auth.secret_key)):
        if not value:
            raise ConfigError(f"{source_of(given, path)}: must not be empty")
    for user in (User(ROOT_NAME, "", auth.access_key, auth.secret_key), *auth.users):
        if "/" in user.access_key or "," in user.access_key:
            raise ConfigError(f'the access key of {user.name}: must not contain "/" or ","')
    root = User(ROOT_NAME, canonical_id(ROOT_NAME), auth.access_key, "")
    for field in (field.name for field in fields(User) if field.name != "secret_key"):
        seen: set[str] = set()
        for user in (root, *auth.users):
            value = getattr(user, field)
            if value in seen:
                raise ConfigError(
                    f"{source_of(given, 'auth.users')}: two users have the same {field}, {value} (root included)"
                )
            seen.add(value)


def _check_openid(config: Config, given: Mapping[str, Given]) -> None:
    auth = config.auth
    if auth.openid_config_url and not auth.openid_client_id:
        raise ConfigError(
            f"{source_of(given, 'auth.openid_config_url')}: needs auth.openid_client_id as well, "
            "the audience of the tokens; otherwise tokens issued for other services would be accepted"
        )
    for name in ("openid_keys_url", "openid_ca_file", "openid_token_file"):
        if getattr(auth, name) and not auth.openid_config_url:
            raise ConfigError(f"{source_of(given, f'auth.{name}')}: needs auth.openid_config_url as well")
    urls = (auth.openid_config_url, auth.openid_keys_url)
    if auth.openid_token_file and any(url and not url.startswith("https://") for url in urls):
        raise ConfigError(
            f"{source_of(given, 'auth.openid_token_file')}: the token is sent over TLS only, "
            "so auth.openid_config_url and auth.openid_keys_url must begin with https://"
        )
    for name in ("openid_ca_file", "openid_token_file"):
        if path := getattr(auth, name):
            _check_readable(source_of(given, f"auth.{name}"), path)


def _check_encryption(config: Config, given: Mapping[str, Given]) -> None:
    encryption = config.encryption
    if encryption.by_default is True and not (encryption.keys or encryption.kms):
        raise ConfigError(f"{source_of(given, 'encryption.by_default')}: needs encryption.keys or encryption.kms")
    if encryption.kms and not encryption.kms_key_id:
        raise ConfigError(
            "encryption.kms_key_id: is needed as well; it is the default key for requests that specify none"
        )


def _check_backup(config: Config, given: Mapping[str, Given]) -> None:
    if not config.backup.repository:
        return
    source, storage = source_of(given, "backup.repository"), config.storage
    if config.metadata.engine not in backup.ENGINES:
        raise ConfigError(
            f"{source}: backups support the metadata engines {', '.join(backup.ENGINES)}, but not "
            f"{config.metadata.engine}. Use `bleepstore export`, or the database's own backups"
        )
    if "memory" in (storage.backend, *(each.kind for each in storage.backends)):
        raise ConfigError(f"{source}: a backup cannot read the storage backend memory")
    if config.backup.repository.startswith("s3://") and not find_spec("boto3"):
        raise ConfigError(extras.needs(source, "aws"))


# -- Addresses ---------------------------------------------------------------------------------------------------


def _check_tls(config: Config, given: Mapping[str, Given]) -> None:
    tls = config.server.tls
    if bool(tls.cert_file) != bool(tls.key_file):
        missing = "key_file" if tls.cert_file else "cert_file"
        raise ConfigError(f"server.tls.{missing}: is needed as well; TLS requires both files")
    if tls.client_ca_file and not tls.cert_file:
        raise ConfigError(
            f"{source_of(given, 'server.tls.client_ca_file')}: client certificates need TLS. "
            "Set server.tls.cert_file and server.tls.key_file as well"
        )
    for field in fields(tls):
        path = getattr(tls, field.name)
        if path:
            _check_readable(source_of(given, f"server.tls.{field.name}"), path)


def _check_listeners(config: Config, given: Mapping[str, Given]) -> None:
    """Reject two listeners on the same port, unless they bind to different specific addresses."""
    server = config.server
    taken = [("S3 (server.port)", server.host, server.port)]
    binds = [
        ("observability.metrics_bind", config.observability.metrics_bind),
        ("server.console_bind", config.console_address),
        ("server.admin_bind", config.admin_address),
        ("server.website_bind", server.website_bind),
        ("server.grpc_bind", server.grpc_bind),
    ]
    if config.is_cluster:
        host, port = host_and_port(config.cluster.bind_addr)
        binds += [("cluster.bind_addr", f"[{host}]:{port + more}") for more in range(3 if config.manages_rqlite else 1)]
    wildcards = {"", "0.0.0.0", "::"}  # noqa: S104
    for path, bind in binds:
        if not bind:
            continue
        host, port = host_and_port(bind)
        for owner, other_host, other_port in taken:
            if port == other_port and (host == other_host or wildcards & {host, other_host}):
                raise ConfigError(f"{source_of(given, path)}: port {port} is already used by {owner}")
        taken.append((path, host, port))


def _check_grpc(config: Config, given: Mapping[str, Given]) -> None:
    server = config.server
    if not server.grpc_bind:
        return
    source = source_of(given, "server.grpc_bind")
    if config.auth.enabled and not (server.tls.cert_file or is_loopback(host_and_port(server.grpc_bind)[0])):
        raise ConfigError(
            f"{source}: gRPC calls carry the secret key, so {server.grpc_bind} needs TLS. Set server.tls.cert_file and "
            "server.tls.key_file, or listen on 127.0.0.1"
        )
    if not IS_LINUX:  # its process is connected by Unix SEQPACKET sockets
        raise ConfigError(f"{source}: gRPC needs Linux")
    if not all(map(find_spec, ("grpc", "grpc_health", "grpc_reflection"))):
        raise ConfigError(extras.needs(f"{source}: gRPC", "grpc"))


def _check_domains(config: Config, given: Mapping[str, Given]) -> None:
    """Reject an S3 domain that equals a website domain or is a subdomain of one.

    S3 requests to such a domain would be handled as website requests.
    """
    for website in domains_in(config.server.website_domain):
        for name in domains_in(config.server.domain):
            if f".{name}".endswith(f".{website}"):
                raise ConfigError(
                    f"{source_of(given, 'server.website_domain')}: "
                    f"the S3 domain {name} (server.domain) would be served "
                    f"as a website under {website}; choose another domain, such as web.{website}"
                )


def _check_readable(source: str, path: str) -> None:
    try:
        read_bytes(path)
    except OSError as error:
        raise ConfigError(f"{source}: cannot read {path}: {error.strerror}") from None


def _check_default_credentials(config: Config) -> None:
    if not config.auth.enabled or not config.auth.has_default_secret:
        return
    hosts = {"server.host": config.server.host}
    for setting, bind in (("server.admin_bind", config.admin_address), ("server.grpc_bind", config.server.grpc_bind)):
        if bind:
            hosts[setting] = host_and_port(bind)[0] or "on all addresses"
    for setting, host in hosts.items():
        if not is_loopback(host):
            raise ConfigError(
                "choose a secret key: BLEEPSTORE_AUTH_SECRET_KEY=… (for a container, docker run -e "
                "BLEEPSTORE_AUTH_SECRET_KEY=…), or auth.secret_key in the configuration file, or "
                "BLEEPSTORE_AUTH_SECRET_KEY_FILE for a file that holds it. MINIO_ROOT_PASSWORD works too, with "
                "MINIO_ROOT_USER for the access key. The default secret key is public, so it is accepted on a loopback "
                f"address only, and {setting} is {host}"
            )
