"""What `bleepstore serve --dev` prints for a newcomer: the addresses, the login, and a first command."""

from __future__ import annotations

import os
from collections.abc import Mapping
from contextlib import suppress

from bleepstore.config import DEFAULT_SECRET_KEY, Config
from bleepstore.config.paths.description import describe_locations
from bleepstore.observe.terminal import printable_lines, shell_word
from bleepstore.version import __version__


def welcome(config: Config, urls: Mapping[str, str]) -> None:
    """Print the text on standard output, so that the log keeps its format. `urls` has the listeners by label."""
    auth, is_public = config.auth, config.auth.secret_key == DEFAULT_SECRET_KEY
    rows = {**urls, "Objects": describe_locations(config)["storage"]}
    command = f"aws --endpoint-url {urls['S3']} --region {config.server.region or 'us-east-1'}"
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
    with suppress(OSError):  # a closed pipe must not stop the server
        os.write(1, printable_lines(text).encode())
