"""Parses `auth.users` and `auth.users_file`, which configure users other than root."""

from __future__ import annotations

import re
from collections.abc import Mapping

from bleepstore.config.kinds import errors_in, from_json, unknown
from bleepstore.config.paths.relative import clean_path
from bleepstore.config.sources.variables import Variables
from bleepstore.config.values.addresses import printable
from bleepstore.domain.names import canonical_id
from bleepstore.util.frozen import frozen_dataclass
from bleepstore.util.text_files import TypedNumber, read_secret, read_text

USERS_MAX = 10_000

_CONTROL = re.compile(r"[\x00-\x1f\x7f]")
_COMMENT = re.compile(r"(^|\s)#.*")  # a # inside a secret does not start a comment
_QUOTED = re.compile(r"""(["']).*\1""")
_USER_ID = re.compile(r"[0-9a-f]{64}")
_USER_KEYS = ("name", "id", "access_key", "secret_key", "secret_key_file")


@frozen_dataclass
class User:
    """A user defined in the configuration. `id` is the canonical user ID: 64 hexadecimal digits."""

    name: str
    id: str
    access_key: str
    secret_key: str

    def __repr__(self) -> str:
        """Describe the user without the secret key, because the result may be logged."""
        return f"User(name={self.name!r}, id={self.id!r}, access_key={self.access_key!r})"


@frozen_dataclass
class Users:
    """Parses `auth.users` from a YAML list or a JSON string. Errors never show values, because they may be secrets."""

    def parse(self, value: object) -> tuple[User, ...]:
        entries = _from_json(value) if isinstance(value, str) else value
        if not isinstance(entries, list | tuple):
            raise ValueError("expected a list of users")
        if len(entries) > USERS_MAX:
            raise ValueError(f"expected at most {USERS_MAX} users")
        return tuple(_user(f"users[{number}]", entry) for number, entry in enumerate(entries))


def read_users(path: str, others: tuple[User, ...], environ: Mapping[str, str]) -> tuple[User, ...]:
    """Read users from a file of ACCESS_KEY:SECRET_KEY lines, and return them appended to the users in `others`.

    Each user's name is their access key. Raises: ValueError.
    """
    users, variables = list(others), Variables(environ)
    for number, written in enumerate(read_text(path).split("\n"), start=1):
        line = _COMMENT.sub("", written).rstrip()
        if not line:
            continue
        source = f"{path}, line {number}"
        with errors_in(source):
            key, _, secret = (part.strip() for part in variables.expand_text(line).partition(":"))
        if not key or not secret:
            raise ValueError(f"{source}, column {len(line) + 1 if key else 1}: expected ACCESS_KEY:SECRET_KEY")
        for text, column in ((key, 1), (secret, line.find(":") + 2)):
            if complaint := "expected no control characters" if _CONTROL.search(text) else printable(text):
                raise ValueError(f"{source}, column {column}: {complaint}")
            if _QUOTED.fullmatch(text):
                raise ValueError(f"{source}, column {column}: expected no quotes around a key")
        users.append(User(key, canonical_id(key), key, secret))
        if len(users) > USERS_MAX:
            raise ValueError(f"expected at most {USERS_MAX} users")
    return tuple(users)


def _from_json(text: str) -> object:
    return from_json(text, '[{"name": "ann", "access_key": "…", "secret_key": "…"}]') if text.strip() else []


def _user(source: str, entry: object) -> User:
    if not isinstance(entry, dict):
        raise ValueError(f"{source}: expected name, access_key and secret_key or secret_key_file")
    for key in entry:
        if key not in _USER_KEYS:
            raise ValueError(str(unknown(source, str(key), _USER_KEYS)))
    texts = {key: _user_text(f"{source}.{key}", entry.get(key, "")) for key in _USER_KEYS}
    if texts["secret_key"] and texts["secret_key_file"]:
        raise ValueError(f"{source}: secret_key and secret_key_file are both given; leave one of them out")
    secret = read_secret(clean_path(texts["secret_key_file"])) if texts["secret_key_file"] else texts["secret_key"]
    for key, text in (("name", texts["name"]), ("access_key", texts["access_key"]), ("secret_key", secret)):
        if not text:
            raise ValueError(f"{source}: {key} is missing")
        if key != "name" and (complaint := printable(text)):
            raise ValueError(f"{source}.{key}: {complaint}")
    user_id = texts["id"] or canonical_id(texts["name"])
    if not _USER_ID.fullmatch(user_id):
        raise ValueError(f"{source}.id: expected 64 hexadecimal digits in lower case, or nothing")
    return User(texts["name"], user_id, texts["access_key"], secret)


def _user_text(source: str, value: object) -> str:
    """Return the value of one field of an `auth.users` entry as a string, exactly as it was written.

    An unquoted number is accepted in a YAML file, whose loader preserves the number's original text. In a JSON string,
    that text is lost, so the number must be quoted.
    """
    value = str(value) if isinstance(value, TypedNumber) else value
    if not isinstance(value, str):
        raise ValueError(f"{source}: expected text; put it in quotes")
    if _CONTROL.search(value):
        raise ValueError(f"{source}: expected text without control characters")
    return value
