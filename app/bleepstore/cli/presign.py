"""The `bleepstore presign` command."""

from __future__ import annotations

import math
import sys
import time
from typing import TYPE_CHECKING

from bleepstore.admin_client.endpoint import endpoint as endpoint_of
from bleepstore.auth.canonical import encode_path
from bleepstore.auth.credentials import Credential
from bleepstore.auth.signing import presign
from bleepstore.cli.invocation import OK, Commands, Invocation
from bleepstore.cli.spellings import add_endpoint_url, whole_seconds
from bleepstore.cli.tables import short_date
from bleepstore.config import Config, ConfigError
from bleepstore.config.kinds import fill
from bleepstore.core.mode import Effect
from bleepstore.domain.errors import S3Error
from bleepstore.domain.identities import AccessKey, User
from bleepstore.domain.principals import Principal

if TYPE_CHECKING:
    from bleepstore.core.identities.directory import Identities


class _CannotSign(Exception):
    """The store was read, but has no key that could sign for the user."""


def add_command(commands: Commands, text: str) -> None:
    parser = commands.add("presign", run, text, "METHOD BUCKET KEY")
    parser.set_defaults(needs_no_data=True)
    parser.add_argument("method", metavar="METHOD", help="the HTTP method: GET, PUT, HEAD or DELETE")
    parser.add_argument("bucket", metavar="BUCKET", help="the bucket's name")
    parser.add_argument("key", metavar="KEY", help="the object's key")
    parser.add_argument(
        "--expires",
        type=whole_seconds,
        default=3_600,
        metavar="DURATION",
        help="how long the URL is valid, in seconds or as in 30m; default: 1h, maximum: 7d",
    )
    add_endpoint_url(parser, "URL of the server; default: built from server.host and server.port")
    parser.add_argument(
        "--user",
        default="",
        metavar="NAME",
        help="configured or stored user whose key signs the URL; default: the root user",
    )


def run(invocation: Invocation) -> int:
    options, config = invocation.options, invocation.config
    access_key, secret_key = _keys_of(config, options.user or "root", options.expires)
    endpoint = options.endpoint_url.rstrip("/") or endpoint_of(config)
    if "://" not in endpoint:
        endpoint = f"{'https' if config.server.tls.cert_file else 'http'}://{endpoint}"
    url = f"{endpoint}/{encode_path(options.bucket)}/{encode_path(options.key)}"
    try:
        signed = presign(
            options.method.upper(),
            url,
            Credential(access_key, secret_key, Principal(id="")),
            expires_s=options.expires,
            region=config.server.signing_region,
            now_s=time.time(),
        )
    except ValueError as error:
        raise ConfigError(str(error)) from None
    print(signed)
    return OK


def _keys_of(config: Config, name: str, expires_s: int) -> tuple[str, str]:
    """Return a user's access key and its secret. Only a stored user needs the store. Raises: ConfigError."""
    configured = {"root": (config.auth.access_key, config.auth.secret_key)}
    configured |= {user.name: (user.access_key, user.secret_key) for user in config.auth.users}
    if name in configured:
        return configured[name]

    from bleepstore.bootstrap.command_store import opened
    from bleepstore.bootstrap.failures import reason_of

    try:
        # With the former passphrase, reading a secret would encrypt the identity key again. Leave that to the server.
        with opened(fill(config, {"auth.former_identity_key": ""}), Effect.NONE) as store:
            if user := store.identities().find(User, name):
                return _stored_keys(store.identities(), user, expires_s)
    except _CannotSign as error:
        raise ConfigError(f"--user: {error}") from None
    except (ConfigError, OSError, S3Error) as error:
        raise ConfigError(
            f"--user: {name} is not in the configuration, where the users are {', '.join(configured)}. "
            f"The keys of stored users cannot be read: {reason_of(error)}"
        ) from None
    raise ConfigError(f"--user: there is no user {name}, either in the configuration or in the store")


def _stored_keys(identities: Identities, user: User, expires_s: int) -> tuple[str, str]:
    """Choose the working key that restricts the URL least, and warn if it does. Raises: _CannotSign, S3Error."""
    if not user.is_enabled:
        raise _CannotSign(f"the stored user {user.name} is disabled")
    now_s = time.time()
    keys = [key for name in user.keys if (key := identities.find(AccessKey, name))]
    for key in sorted(keys, key=lambda each: (bool(each.limits), -(each.expires_ms or math.inf))):
        if credential := identities.credential(key.name, now_s):
            if key.limits:
                _warn(f"the key {key.name} is restricted by a policy, which also applies to the URL")
            if key.expires_ms is not None and key.expires_ms < (now_s + expires_s) * 1_000:
                _warn(f"the URL stops working at {short_date(key.expires_ms)}, when the key {key.name} expires")
            return key.name, credential.secret_key
    raise _CannotSign(
        f"the stored user {user.name} has no working access key; add one with `bleepstore admin keys add {user.name}`"
    )


def _warn(text: str) -> None:
    print(f"bleepstore: warning: {text}", file=sys.stderr)
