"""The table of commands, and the entry point. Exit codes: 1 if a command fails, 2 if this client does not have it."""

# ruff: noqa: T201 - `mc` prints its output

from __future__ import annotations

import sys
from collections.abc import Callable, Sequence
from functools import partial
from typing import Final, NamedTuple

from bleepstore.minio.mc import buckets, health, objects, upload, users
from bleepstore.minio.mc.call import FAILURES, INTERRUPTED, OK, PROBLEMS, USAGE, Call, Failed, Unsupported, reason
from bleepstore.version import __version__


class Command(NamedTuple):
    run: Callable[[Call], int]
    arguments: str  # optional ones are in brackets, and … allows any number
    flags: str = ""
    is_check: bool = False  # passes beside a healthy server, whatever its flags and arguments are


_SET_ALIAS: Final = Command(health.set_alias, "NAME URL [ACCESS_KEY] [SECRET_KEY]", "api path", is_check=True)
COMMANDS: Final = {
    "alias set": _SET_ALIAS,
    "config host add": _SET_ALIAS,
    "ready": Command(health.ready, "ALIAS", "cluster-read", is_check=True),
    "ping": Command(health.ping, "ALIAS", "count error-count exit interval", is_check=True),
    "admin info": Command(health.info, "ALIAS", is_check=True),
    "mb": Command(buckets.make, "ALIAS/BUCKET…", "ignore-existing region with-lock with-versioning"),
    "rb": Command(buckets.remove, "ALIAS/BUCKET…", "force"),
    "version enable": Command(partial(buckets.set_versioning, "Enabled"), "ALIAS/BUCKET"),
    "version suspend": Command(partial(buckets.set_versioning, "Suspended"), "ALIAS/BUCKET"),
    "anonymous set": Command(buckets.set_anonymous, "none|download|upload|public ALIAS/BUCKET[/PREFIX]"),
    "ls": Command(objects.list_all, "ALIAS[/BUCKET[/PREFIX]]…", "recursive"),
    "stat": Command(objects.stat, "ALIAS/BUCKET[/KEY]…"),
    "rm": Command(objects.remove, "ALIAS/BUCKET/KEY…", "recursive force"),
    "cp": Command(upload.copy, "PATH… ALIAS/BUCKET[/KEY]", "recursive"),
    "admin user add": Command(users.add, "ALIAS [ACCESS_KEY] [SECRET_KEY]"),
    "admin user list": Command(users.list_all, "ALIAS"),
    "admin user ls": Command(users.list_all, "ALIAS"),
    "admin user info": Command(users.info, "ALIAS USER"),
    "admin policy create": Command(users.create_policy, "ALIAS POLICY FILE"),
    "admin policy attach": Command(users.attach_policy, "ALIAS POLICY…", "user group"),
}
_GLOBAL_FLAGS: Final = ("config-dir", "insecure", "json", "quiet", "no-color", "disable-pager", "debug")
_RENAMED: Final = {"admin policy add": "admin policy create", "admin policy set": "admin policy attach"}
_ADVICE: Final = (
    "This is BleepStore's mc for set-up scripts; `mc --help` lists what it does. For anything else, declare it in a "
    "state file (docs/tasks/state.md), or run MinIO's real client in another container."
)


def main(arguments: Sequence[str]) -> int:
    """Run one command and return its exit code."""
    call = Call.parse(arguments)
    try:
        code = _run(call)
        sys.stdout.flush()
        return code
    except Unsupported as error:
        call.complain(f"{error}.\n{_ADVICE}")
        return USAGE
    except BrokenPipeError:
        sys.stderr.close()  # suppresses Python's own message about the pipe that `head` or `grep -q` has closed
        return PROBLEMS
    except FAILURES as error:
        call.complain(reason(error))
        return PROBLEMS
    except KeyboardInterrupt:
        return INTERRUPTED


def _run(call: Call) -> int:
    if call.has("help") or (call.has("version") and not call.words):
        print(f"mc version bleepstore-{__version__}")
        print(*(f"  {_usage(name)}\n" for name in COMMANDS if call.has("help")), sep="", end="")
        return OK
    if call.words[:1] == ["policy"]:
        return buckets.ignore_policy(call)
    name = _name_in(call.words)
    command, words = COMMANDS[name], call.words[len(name.split()) :]
    refusal = _refusal(name, call)
    if refusal and not command.is_check:
        raise Unsupported(refusal)
    expected = command.arguments.split()
    is_too_long = len(words) > len(expected) and "…" not in command.arguments
    is_too_short = len(words) < sum(not each.startswith("[") for each in expected)
    if (is_too_long or is_too_short) and not command.is_check:
        raise Failed(f"usage: {_usage(name)}")
    return command.run(Call(words, call.flags, refusal))


def _name_in(words: Sequence[str]) -> str:
    """Return the command that the words begin with. Raises: Unsupported, which quotes no argument: it may be secret."""
    name = ""
    for word in words:
        name = f"{name} {word}".lstrip()
        if name in COMMANDS:
            return name
        if not any(each.startswith(f"{name} ") for each in COMMANDS):
            break
    if name in _RENAMED:
        raise Unsupported(f"`{name}` has been renamed. Use: {_usage(_RENAMED[name])}")
    raise Unsupported(f"this mc does not have the command `{name}`" if name else "a command is missing")


def _refusal(name: str, call: Call) -> str:
    command = COMMANDS[name]
    flag = next((each for each in call.flags if each not in (*_GLOBAL_FLAGS, *command.flags.split())), None)
    if flag is None:
        return ""
    if "SECRET_KEY" in command.arguments:
        return f"`{name}` was given an unknown flag. If a key begins with a dash, write -- before the keys"
    return f"this mc's `{name}` does not have the flag {'-' if len(flag) == 1 else '--'}{flag}"


def _usage(name: str) -> str:
    command = COMMANDS[name]
    return " ".join(["mc", name, *(f"[--{each}]" for each in command.flags.split()), command.arguments])
