"""Generates docs/reference/settings.md and bleepstore.example.yaml from the definitions of the settings."""

from __future__ import annotations

import textwrap
from collections.abc import Iterator
from typing import Any

import yaml

from bleepstore.cli.settings import SHORT_FLAGS
from bleepstore.config import Config, all_settings
from bleepstore.config.kinds import (
    AutoOr,
    Choice,
    Flag,
    FlagOr,
    Integer,
    Kind,
    Setting,
    Size,
    Text,
    TextList,
    UnlimitedOr,
    fill,
    walk,
)
from bleepstore.config.minio import options as minio
from bleepstore.config.paths.relative import FilePath
from bleepstore.config.sections.notifications import Targets
from bleepstore.config.sections.trash import Keep
from bleepstore.config.sources.readers import IN_DATA_DIR
from bleepstore.config.values.backends import Backends
from bleepstore.config.values.buckets import DefaultBuckets
from bleepstore.config.values.keys import MasterKeyRing
from bleepstore.config.values.origins import Origins
from bleepstore.config.values.users import Users
from bleepstore.server.reload import _with_data_of
from docs.site.markup import LINE_MAX, anchor, document, sentence, table, wrapped

# What each section is for, and the page of the manual that explains it.
SECTIONS = {
    "server": ("Addresses, processes, TLS and limits", "operate/configuration.md"),
    "auth": ("The root user, other users and single sign-on", "tasks/users.md"),
    "metadata": ("The database that records buckets, objects and users", "operate/metadata.md"),
    "cluster": ("This node and its peers", "operate/cluster.md"),
    "storage": ("Where the bytes of objects are stored", "operate/storage.md"),
    "encryption": ("Master keys and key management services", "tasks/encryption.md"),
    "lifecycle": ("The pace of lifecycle rules", "tasks/lifecycle.md"),
    "trash": ("The trash of new buckets", "tasks/trash.md"),
    "feed": ("The log of changes behind notifications, the event queue and replication", "tasks/queue.md"),
    "notifications": ("The targets of bucket notifications", "tasks/targets.md"),
    "queue": ("The event queue and its broker", "tasks/queue.md"),
    "select": ("The limits of S3 Select", "connect/select.md"),
    "iceberg": ("The tokens and credentials of the Iceberg catalogue", "connect/iceberg.md"),
    "observability": ("Metrics, health checks, traces and the audit log", "operate/monitoring.md"),
    "client": ("The certificate for outgoing connections", "operate/client-certificates.md"),
    "backup": ("Scheduled backups and safety copies", "tasks/backups.md"),
}
# A reload accepts new values for these, but keeps its sockets if any address stays the same (server/master.py).
LISTENERS = (
    "server.host",
    "server.port",
    "server.dual_stack",
    "server.console_bind",
    "server.admin_bind",
    "server.website_bind",
    "observability.metrics_bind",
)
COMMENT_COLUMN = 32


def page() -> str:
    rows = [(f"[`{name}`](#{anchor(name)})", purpose) for name, (purpose, _) in SECTIONS.items()]
    blocks, restarting, section = [_ABOUT, table(("Section", "What it sets"), rows)], needing_a_restart(), ""
    for setting in all_settings().values():
        if not setting.path.startswith(f"{section}."):
            section = setting.path.partition(".")[0]
            purpose, guide = SECTIONS[section]
            blocks += [f"## {section}", wrapped(f"{purpose}. See [the guide](../{guide}).")]
        facts = (wrapped(f"* {fact}", "  ") for fact in _facts(setting, needs_restart=setting.path in restarting))
        blocks += [f"### {setting.path}", wrapped(sentence(setting.help, "")), "\n".join(facts)]
    return document("Settings", [*blocks, _OTHER_VARIABLES])


def example_file() -> str:
    lines, opened = [_EXAMPLE_HEAD], set()
    for setting in all_settings().values():
        *sections, name = setting.path.split(".")
        for depth, section in enumerate(sections):
            if (path := tuple(sections[: depth + 1])) in opened:
                continue
            opened.add(path)
            if depth == 0:
                purpose, guide = SECTIONS[section]
                lines += ["", f"# {purpose}. See {f'docs/{guide}'.removeprefix('docs/../')}."]
            lines.append(f"{'  ' * depth}{section}:")
        entry, margin = f"{'  ' * len(sections)}{name}: {_default(setting)} ", " " * COMMENT_COLUMN + "# "
        first = entry.ljust(COMMENT_COLUMN) + "# "
        lines += textwrap.wrap(
            setting.help, LINE_MAX, initial_indent=first, subsequent_indent=margin, break_on_hyphens=False
        )
    return "\n".join(lines) + "\n"


def needing_a_restart() -> set[str]:
    """Return the settings that SIGHUP does not apply, by changing all of them and asking the reload what it keeps."""
    changed = object()
    reloaded = _with_data_of(Config(), fill(Config(), dict.fromkeys(all_settings(), changed)))
    return {each.path for each in walk(reloaded) if each.default is not changed} | set(LISTENERS)


def _facts(setting: Setting, *, needs_restart: bool) -> Iterator[str]:
    path = setting.path
    default = f"`{_default(setting)}`" if setting.default not in ("", ()) else "empty"
    if isinstance(setting.kind, Size) and isinstance(setting.default, int):
        default = f"`{_size(setting.default)}`"
    if path in IN_DATA_DIR:
        default += f", or `DIR/{IN_DATA_DIR[path]}` with `--data-dir DIR`"
    if path in minio.DEFAULTS:
        default += f", or {f'`{minio.DEFAULTS[path]}`' if minio.DEFAULTS[path] else 'empty'} with `bleepstore server`"
    yield f"**Value:** {_values(setting.kind)}{' (secret)' if setting.is_secret else ''}. **Default:** {default}."
    flags = " or ".join(f"`{flag}`" for flag in (setting.flag, SHORT_FLAGS.get(path)) if flag)
    theirs = ", ".join(f"`{variable}`" for variable, target in minio.VARIABLES.items() if target == path)
    yield f"**Flag:** {flags}. **Variable:** `{setting.variable}`" + (f", or MinIO's {theirs}." if theirs else ".")
    yield f"**A change needs:** {'a restart' if needs_restart else 'a reload'}."


def _default(setting: Setting) -> str:
    """Return the default as it is written in YAML."""
    if setting.default == ():
        return "{}" if isinstance(setting.kind, Backends | Origins) else "[]"
    return yaml.safe_dump(setting.default).partition("\n")[0].replace("'", '"')


def _values(kind: Kind[Any]) -> str:
    match kind:
        case Integer():
            return f"a whole number from {kind.minimum:,} to {kind.maximum:,}"
        case Size():
            return f"a size from {_size(kind.minimum)} to {_size(kind.maximum)}"
        case AutoOr():
            return f"`auto`, or {_values(kind.kind)}"
        case UnlimitedOr():
            return f"`unlimited`, or {_values(kind.kind)}"
        case FlagOr():
            return f"`true`, `false` or `{kind.word}`"
        case Choice():
            *others, last = (f"`{name}`" if name else "empty" for name in kind.names)
            return f"{', '.join(others)} or {last}"
    return _PLAIN_KINDS[type(kind)]


def _size(size_bytes: int) -> str:
    for power, unit in ((40, "TiB"), (30, "GiB"), (20, "MiB"), (10, "KiB")):
        if size_bytes and size_bytes % (1 << power) == 0:
            return f"{size_bytes >> power}{unit}"
    return str(size_bytes)


_PLAIN_KINDS: dict[type, str] = {
    Flag: "`true` or `false`",
    Text: "text",
    FilePath: "a path",
    Keep: "`off`, or a duration such as `7d`",
    **dict.fromkeys((TextList, DefaultBuckets, MasterKeyRing), "a list"),
    **dict.fromkeys((Users, Targets), "a list of entries"),
    **dict.fromkeys((Backends, Origins), "entries by name"),
}
_ABOUT = """\
These are all settings of the server. [Configuration](../operate/configuration.md) explains how to give them, and
[bleepstore.example.yaml](../../bleepstore.example.yaml) has them as a file. In a file, each dot in a name stands for a
level: `server.tls.cert_file` is `server: {tls: {cert_file: …}}`.

* A *size* is a number of bytes, or has a unit from `KiB` to `TiB` or from `KB` to `TB`, as in `1.5 GB`.
* In a flag or a variable, write a *list* with commas, and *entries* as JSON.
* A *secret* is masked wherever settings are shown.
* A *reload* is [what SIGHUP does](../../specs/authentication.md#reloading-the-configuration). It reads files again, but
  keeps the flags and variables. [A single process](../operate/operation.md#a-single-process), and a server whose
  metadata engine allows only one process, need a restart for every change. If a reload cannot apply a change,
  such as `server.workers: 0`, the server logs why."""
_OTHER_VARIABLES = """\
## Variables that are not settings

| Variable | Meaning |
|---|---|
| `BLEEPSTORE_CONFIG` | The configuration file, unless `--config` is given |
| `BLEEPSTORE_DATA_DIR` | The data directory, unless `--data-dir` is given |
| `BLEEPSTORE_ADMIN_ENDPOINT` | The address of the administration API, for [`bleepstore admin`](commands/admin.md) |
| `BLEEPSTORE_RUN_AS` | The `UID:GID` to which a command switches from root, as in [the image](../start/container-user.md) |"""
_EXAMPLE_HEAD = """\
# Every setting with its default value. All are optional: `bleepstore serve` needs no configuration file.
# `make docs` generates this file from the code. To use a copy, run: bleepstore serve --config bleepstore.yaml
#
# Each setting can also be given as an environment variable (server.port is BLEEPSTORE_SERVER_PORT) or as a flag
# (--server.port 9001). A flag overrides a variable, and a variable overrides this file. docs/reference/settings.md has
# the values that each setting accepts.
#
# Relative paths in this file start from its directory. In flags and variables, they start from the working directory.
# ${NAME} in a value is replaced with that environment variable. Write $${ for a literal ${."""
