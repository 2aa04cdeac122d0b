"""The flags and the connection of the commands that are S3 clients: `du` and `query`."""

from __future__ import annotations

import atexit
import gc
import os
from argparse import ArgumentParser
from collections.abc import Mapping
from typing import Final
from urllib.parse import urlsplit

from bleepstore.admin_client.endpoint import endpoint
from bleepstore.cli.invocation import Invocation
from bleepstore.cli.spellings import add_endpoint_url
from bleepstore.cli.trust import trusting
from bleepstore.config import ConfigError
from bleepstore.domain.names import broken_bucket_rule
from bleepstore.observe.terminal import printable
from bleepstore.runtime.back_off import retry
from bleepstore.s3_client.client import Client
from bleepstore.s3_client.errors import Rejected, Unavailable
from bleepstore.s3_client.find import Fetch
from bleepstore.util import logins

PAGE_MAX_BYTES: Final = 64 << 20
PAUSES_S: Final = (0.1, 0.4, 1.0, 2.0)  # after SlowDown or another passing error
_AWS_KEYS: Final = ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY")


def add_flags(parser: ArgumentParser) -> None:
    parser.set_defaults(needs_no_data=True)
    add_endpoint_url(parser, "URL of the server's S3 API; default: built from server.host and server.port")
    parser.add_argument(
        "--cert-file",
        default="",
        metavar="FILE",
        help="the certificate of the server or of its CA, if the system does not trust that CA",
    )
    parser.add_argument(
        "--env-auth",
        action="store_true",
        help="sign with AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN; default: the root user's keys",
    )


def location(text: str) -> tuple[str, str]:
    """Split s3://BUCKET/PREFIX or BUCKET/PREFIX into the bucket and the prefix. Raises: ConfigError."""
    bucket, _, prefix = text.removeprefix("s3://").partition("/")
    if broken_bucket_rule(bucket):
        raise ConfigError(f"{printable(text)} does not begin with a bucket's name; write s3://BUCKET/PREFIX")
    try:
        prefix.encode()
    except UnicodeError:
        raise ConfigError(f"{printable(text)} is not valid UTF-8") from None
    return bucket, prefix


def fetcher(invocation: Invocation, bucket: str) -> Fetch:
    """Return a function that sends GET requests for a bucket. Raises: ConfigError."""
    atexit.register(gc.freeze)  # a final collection would only delay the exit
    options, config = invocation.options, invocation.config
    url = _url(options.endpoint_url or endpoint(config))
    cert_file = options.cert_file or ("" if options.endpoint_url else config.server.tls.cert_file)
    keys, token = (config.auth.access_key, config.auth.secret_key), ""
    if options.env_auth:
        if missing := [name for name in _AWS_KEYS if not os.environ.get(name)]:
            raise ConfigError(f"--env-auth: {missing[0]} is not set")
        keys, token = (os.environ[_AWS_KEYS[0]], os.environ[_AWS_KEYS[1]]), os.environ.get("AWS_SESSION_TOKEN", "")
    tls = trusting(cert_file, config.client) if url.startswith("https:") else None
    client = Client(url, bucket, config.server.signing_region, *keys, token=token, tls=tls, is_read_only=True)

    def once(query: Mapping[str, str]) -> tuple[Mapping[str, str], bytes]:
        nonlocal client
        try:
            download = client.download("", list(query.items()))
        except Rejected as error:
            client = client.redirected(error)  # the server has another region
            download = client.download("", list(query.items()))
        return download.headers, download.whole(PAGE_MAX_BYTES).body

    def fetch(query: Mapping[str, str]) -> tuple[Mapping[str, str], bytes]:
        try:
            return retry(lambda: once(query), Unavailable, PAUSES_S, only_if=lambda error: error.__cause__ is None)
        except (Rejected, Unavailable) as error:
            hint = "; is this the address of the S3 API?" if error.message.strip().isdigit() else ""
            message = f"{url}/{bucket}: {error.message.strip()}{hint}"
            if isinstance(error, Rejected):
                raise Rejected(message, error.answer, error.remote_code, key=error.key) from None
            raise Rejected(message) from None

    return fetch


def _url(text: str) -> str:
    url = logins.removed(text).rstrip("/")  # a login is never sent, and messages quote the URL
    url = url if "://" in url else f"http://{url}"
    try:
        parts = urlsplit(url)
        if parts.scheme in ("http", "https") and parts.hostname and parts.port != 0 and not parts.path:
            return url
    except ValueError:
        pass
    raise ConfigError(f"--endpoint-url: expected http://HOST:PORT or https://HOST:PORT, not {printable(url)}")
