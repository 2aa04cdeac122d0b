"""Loads Google service account credentials, for the Firestore engine and the GCP backend."""

from __future__ import annotations

import json

from google.auth.exceptions import GoogleAuthError
from google.oauth2 import service_account

from bleepstore.config.kinds import ConfigError
from bleepstore.util.text_files import read_text


def credentials_in(path: str, scope: str, setting: str) -> service_account.Credentials:
    """Load credentials from a service account's JSON file.

    `setting` is the name to show in error messages, such as "storage.gcp.credentials_file".

    Raises: ConfigError.
    """
    try:
        account = json.loads(read_text(path))
        if not isinstance(account, dict):
            raise ValueError(f"{path} is not the JSON file of a service account")
        return service_account.Credentials.from_service_account_info(account, scopes=(scope,))
    except (ValueError, GoogleAuthError) as error:
        raise ConfigError(f"{setting}: {str(error).partition(chr(10))[0]}") from error
