"""What `bleepstore serve --dev` prints for a newcomer: the addresses, the login, and a first command."""

from __future__ import annotations

import os
from contextlib import suppress

from bleepstore.config import DEFAULT_SECRET_KEY, Config
from bleepstore.config.paths.description import describe_locations
from bleepstore.observe.terminal import printable_lines, shell_word
from bleepstore.version import __version__


def welcome(config: Config, s3_url: str, console_url: str, admin_url: str) -> None:
    """Print the text on standard output, so that the log keeps its format. A URL is "" if nothing listens there."""
    auth, is_public = config.auth, config.auth.secret_key == DEFAULT_SECRET_KEY
    rows = {
        "S3": s3_url,
        "Console": console_url or _absent(config.server.console_enabled and bool(config.console_address)),
        "Admin API": admin_url or _absent(bool(config.admin_address)),
        "Objects": describe_locations(config)["storage"],
    }
    command = f"aws --endpoint-url {s3_url} --region {config.server.signing_region}"
    if auth.enabled:
        rows["Access key"] = auth.access_key
        rows["Secret key"] = DEFAULT_SECRET_KEY if is_public else f"your own, from {config.sources['auth.secret_key']}"
        secret = DEFAULT_SECRET_KEY if is_public else "YOUR-SECRET-KEY"
        command = f"AWS_ACCESS_KEY_ID={shell_word(auth.access_key)} AWS_SECRET_ACCESS_KEY={secret} {command}"
    else:
        command += " --no-sign-request"
    table = "".join(f"  {label:<12}{value}\n" for label, value in rows.items())
    text = (
        f"\nBleepStore {__version__} is running. Ctrl-C stops it.\n\n{table}\n"
        f"To create a bucket, paste this into another terminal:\n\n  {command} s3 mb s3://photos\n\n"
    )
    if config.server.tls.cert_file:
        text += "If your system does not trust the certificate, add --ca-bundle with its authority's file.\n\n"
    with suppress(OSError):  # a closed pipe must not stop the server
        os.write(1, printable_lines(text).encode())


def _absent(is_wanted: bool) -> str:
    return "off, because its port is taken" if is_wanted else "off"
