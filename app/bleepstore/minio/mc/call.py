"""A command line of `mc`: its words and flags, its output, and the two ways in which it can fail."""

# ruff: noqa: T201 - `mc` prints its output

from __future__ import annotations

import json
import os
import sys
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from getpass import getpass
from typing import Final

from bleepstore.domain.errors import S3Error
from bleepstore.observe.terminal import printable_lines

OK, PROBLEMS, USAGE, INTERRUPTED = 0, 1, 2, 130  # the exit codes
KEY_MAX_CHARS: Final = 4_096  # of a line on standard input
_LONG_NAMES: Final = {
    "C": "config-dir", "c": "count", "dp": "disable-pager", "e": "error-count", "g": "group", "h": "help",
    "i": "interval", "l": "with-lock", "p": "ignore-existing", "q": "quiet", "r": "recursive", "u": "user",
    "v": "version", "x": "exit",
}  # fmt: skip
_WITH_VALUE: Final = ("api", "config-dir", "count", "error-count", "group", "interval", "path", "region", "user")
_VARIABLES: Final = {"config-dir": "MC_CONFIG_DIR", "insecure": "MC_INSECURE", "json": "MC_JSON"}
_TRUE: Final = ("1", "t", "true")


class Failed(Exception):
    """The real client would fail too. The exit code is 1."""


class Unsupported(Exception):
    """Only the real client can do this. The exit code is 2."""


FAILURES: Final = (Failed, S3Error, OSError, ValueError)


@dataclass(frozen=True, slots=True)
class Call:
    """`flags` has long names without dashes. `refusal` says why the flags cannot be obeyed, if that is so."""

    words: Sequence[str]
    flags: Mapping[str, str]
    refusal: str = ""

    @classmethod
    def parse(cls, arguments: Iterable[str]) -> Call:
        """Flags may stand anywhere before `--`, with one dash or two."""
        words: list[str] = []
        flags = {name: os.environ[variable] for name, variable in _VARIABLES.items() if variable in os.environ}
        rest = iter(arguments)
        for word in rest:
            if word == "--":
                words += rest
            elif word.startswith("-") and word != "-":
                name, has_value, value = word.lstrip("-").partition("=")
                name = _LONG_NAMES.get(name, name)
                flags[name] = value if has_value else next(rest, "") if name in _WITH_VALUE else "true"
            else:
                words.append(word)
        return cls(words, flags)

    def has(self, flag: str) -> bool:
        return self.flags.get(flag, "").lower() in _TRUE

    def keys(self, given: Sequence[str]) -> tuple[str, str]:
        """Return an access key and a secret key. Those that are not given are read from standard input."""
        missing = ("Access key: ", "Secret key: ")[len(given) :]
        access_key, secret_key = *given[:2], *map(_read_key, missing)
        return access_key, secret_key

    def say(self, text: str, **fields: object) -> None:
        """Print a result: the text, or with --json the fields."""
        print(_json_line({"status": "success", **fields}) if self.has("json") else printable_lines(text))

    def complain(self, text: str) -> None:
        if self.has("json"):
            print(_json_line({"status": "error", "error": {"message": text}}))
        else:
            warn(f"<ERROR> {text}")

    def for_each[T](self, targets: Iterable[T], action: Callable[[T], None]) -> int:
        """Run the action on every target, even after one has failed, and return the exit code."""
        code = OK
        for target in targets:
            try:
                action(target)
            except BrokenPipeError:
                raise
            except FAILURES as error:
                self.complain(f"{target}: {reason(error)}")
                code = PROBLEMS
        return code


def warn(text: str) -> None:
    print(f"mc: {printable_lines(text)}", file=sys.stderr)


def reason(error: Exception) -> str:
    if isinstance(error, UnicodeError):
        return "a name or a key is not valid UTF-8"
    return f"{error.filename}: {error.strerror}" if isinstance(error, OSError) and error.filename else str(error)


def _json_line(document: object) -> str:
    return json.dumps(document, separators=(",", ":"))  # scripts search it for text such as "status":"success"


def _read_key(prompt: str) -> str:
    return getpass(prompt) if sys.stdin.isatty() else sys.stdin.readline(KEY_MAX_CHARS).strip()
