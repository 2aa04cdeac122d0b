"""The commands that health checks and waiting loops use: `alias set`, `ready`, `ping` and `admin info`.

Each first asks this container's own server, on the alias's port. If that is healthy, the command passes whatever the
alias's host, keys and flags are, because a container must not become unhealthy through a mistake in its health check.
"""

from __future__ import annotations

import json
import re
import subprocess
import sys
from functools import partial
from typing import Final

from bleepstore.minio import roles
from bleepstore.minio.mc import aliases, remote
from bleepstore.minio.mc.aliases import Alias
from bleepstore.minio.mc.call import FAILURES, OK, Call, Failed, Unsupported, reason, warn
from bleepstore.runtime.back_off import every, retry
from bleepstore.runtime.may_hang import in_parallel
from bleepstore.s3_client.errors import Rejected, Unavailable

READY_MAX_S: Final = 30.0
READY_EVERY_S: Final = 1.0
KEYS_MAX_S: Final = 1.0  # how long a health check waits to learn whether its keys are right


def set_alias(call: Call) -> int:
    name, url, *_ = *call.words, "", ""
    name = name.removesuffix("/")
    if not aliases.NAME.fullmatch(name):
        raise Failed("an alias's name must have 1 to 200 letters, digits, hyphens and underscores")
    alias = Alias(url, *call.keys(call.words[2:]))
    if _own_servers_problem(alias, "--live") is None:
        if problem := call.refusal or _keys_problem(call, alias):
            warn(f"warning: other commands may fail with the alias `{name}`: {problem}")
    elif call.refusal:
        raise Unsupported(call.refusal)
    elif "api" in call.flags or not alias.access_key:
        remote.connect(call, alias)  # the real client sends nothing either, and such scripts wait in a later command
    else:
        pauses_s = every(remote.RETRY_EVERY_S, for_s=remote.RETRY_MAX_S)
        retry(partial(_check_keys, call, alias), Unavailable, pauses_s)
    aliases.store(call, name, alias)
    roles.mark(roles.CLIENT)
    call.say(f"Added `{name}` successfully.", alias=name, URL=url, accessKey=alias.access_key)
    return OK


def ready(call: Call) -> int:
    return _check(call, "health/cluster/read" if call.has("cluster-read") else "health/cluster", READY_MAX_S)


def ping(call: Call) -> int:
    return _check(call, "health/live", READY_MAX_S if call.has("exit") else 0)


def info(call: Call) -> int:
    return _check(call, "admin/v3/info", 0)


def _check(call: Call, path: str, wait_max_s: float) -> int:
    name = call.words[0].removesuffix("/") if call.words else ""
    alias = aliases.find(call, name)

    def attempt() -> dict[str, object]:
        problem = _own_servers_problem(alias)
        if problem is None:
            return {}
        if alias is None:
            raise Failed(f"`{name}` is not an alias, and this container's own server is not ready: {problem}")
        if call.refusal:
            raise Unsupported(call.refusal)
        if path.startswith("health/"):
            remote.connect_admin(call, Alias(alias.url)).request("GET", path)
            return {}
        return {"info": json.loads(remote.connect_admin(call, alias).request("GET", path).body)}

    details = retry(attempt, Unavailable, every(READY_EVERY_S, for_s=wait_max_s))
    call.say(f"The cluster '{name}' is ready", alias=name, healthy=True, **details)
    return OK


def _own_servers_problem(alias: Alias | None, *flags: str) -> str | None:
    """Run `bleepstore healthcheck`, which limits its own time. It needs a process, because it may change its user."""
    if port := alias and re.search(r":(\d+)/*$", alias.url):
        flags += ("--port", port[1])
    command = [sys.executable, "-P", "-m", "bleepstore", "healthcheck", *flags]
    done = subprocess.run(command, input="", capture_output=True, text=True, errors="replace", check=False)
    return done.stderr.strip() if done.returncode else None


def _check_keys(call: Call, alias: Alias) -> None:
    try:
        remote.connect(call, alias).request("GET", query=[("max-buckets", "1")])
    except Rejected as error:
        if error.remote_code != "AccessDenied":  # the keys are right, but their user may not list buckets
            raise


def _keys_problem(call: Call, alias: Alias) -> str:
    """Return why the alias does not work, or "". This uses a thread, because a host name's lookup has no timeout."""
    try:
        is_done = in_parallel(partial(_check_keys, call), [alias], timeout_s=KEYS_MAX_S)
    except FAILURES as error:
        return reason(error)
    return "" if is_done else f"its host has not answered within {KEYS_MAX_S:g} s"
