"""The settings of MinIO that BleepStore cannot obey, and what each means for a start. See decision 0102.

A setting has the same name in a variable (MINIO_API_ROOT_ACCESS) and in `mc admin config` (api root_access), so one
table serves both. The variables that are obeyed are in options.py and targets.py. All others only tune MinIO.
"""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from typing import Final, NamedTuple

from bleepstore.config import Config
from bleepstore.config.kinds import ConfigError
from bleepstore.config.minio import take_over_record as records
from bleepstore.config.minio.options import ENV_FILE, VARIABLES, is_off, seconds_in

ROOT_ACCESS: Final = "root-access"
CORS: Final = "cors"
OPENID: Final = "openid"
OPENID_ROLES: Final = "openid-roles"
TARGETS: Final = "targets"
AUDIT: Final = "audit"
CONFIG_FILE: Final = "config-file"

CONSOLE_SESSION_S: Final = 12 * 3_600  # of our console, and by default of MinIO's
STS_SESSION_MAX_S: Final = 7 * 86_400


class Kind(NamedTuple):
    """What the absence of a setting means."""

    reason: str
    grants: tuple[str, ...] = ()  # what a take-over must leave out too, because it would mean something else
    is_met: Callable[[Config], bool] = lambda _: False  # whether our own settings protect as well


# By their names in `server.minio_skip`.
KINDS: Final = {
    "ldap": Kind("LDAP is not supported", ("identities",)),
    "etcd": Kind("etcd is not supported", ("identities",)),
    "plugins": Kind("BleepStore does not ask a policy plug-in", ("identities", "policy")),
    "config": Kind("the stored settings cannot be read, and may include any of the others", ("identities", "policy")),
    OPENID: Kind("BleepStore has one OpenID provider, whose tokens name the user's policies"),
    TARGETS: Kind("this target is not supported"),
    "kms": Kind(
        "KES and MinIO's KMS are not supported, and neither encryption.keys nor encryption.kms is set",
        is_met=lambda config: bool(config.encryption.keys or config.encryption.kms),
    ),
    "console": Kind(
        "the console sends no HSTS header, and its sessions last 12 hours",
        is_met=lambda config: not (config.console_address and config.server.console_enabled),
    ),
    "limits": Kind("BleepStore does not have this limit"),
    "parity": Kind("parity needs several drives", is_met=lambda config: config.storage.uses_pool),
}
_SKIPPED_AS: Final = {OPENID_ROLES: OPENID, AUDIT: TARGETS}


class Rule(NamedTuple):
    subsystem: str  # this and `key` are regular expressions
    key: str
    kind: str
    applies: Callable[[str], bool] = bool  # to a value that is not empty; false for MinIO's default
    has_switch: bool = False  # whether the subsystem's variable ENABLE=off disables it


def _is_on(value: str) -> bool:
    return not is_off(value)


def _is_shorter(limit_s: int) -> Callable[[str], bool]:
    return lambda value: (seconds_in(value) or 0) < limit_s


# Sources: "Settings" in MinIO's documentation, and the help of `mc admin config set`. The first rule that fits counts.
RULES: Final = (
    Rule("api", "root_access", ROOT_ACCESS, lambda value: value != "on"),  # even "true" locks root out of MinIO
    Rule("api", "cors_allow_origin", CORS, lambda value: value != "*"),
    Rule("api", "object_max_versions", "limits", lambda value: value != str((1 << 63) - 1)),
    Rule("sts", "duration", "limits", _is_shorter(STS_SESSION_MAX_S)),
    Rule("browser", "session_duration", "console", _is_shorter(CONSOLE_SESSION_S)),
    Rule("browser", "hsts_seconds", "console", lambda value: value != "0"),
    Rule("storage_class", "standard", "parity", lambda value: value != "EC:0"),
    Rule("kms", "kes_endpoint|server", "kms"),
    Rule("policy_(?:plugin|opa)", "url", "plugins"),
    Rule("etcd", "endpoints", "etcd"),
    Rule("identity_ldap", "server_addr", "ldap", has_switch=True),
    Rule("identity_openid", "role_policy|claim_prefix|vendor", OPENID_ROLES, has_switch=True),
    Rule("identity_openid", "claim_userinfo", OPENID_ROLES, _is_on, has_switch=True),
    Rule("identity_openid", "(?:config|jwks)_url", OPENID, has_switch=True),
    Rule("identity_plugin", "url", OPENID),
    Rule("identity_tls", "enable", OPENID, _is_on),
    Rule("audit_[a-z]+", "enable", AUDIT, _is_on),
    Rule("(?:notify|logger|lambda)_[a-z]+", "enable", TARGETS, _is_on),
)
_WITH_TARGETS: Final = re.compile(r"(identity|policy|audit|notify|logger|lambda)_")  # a suffix names one of several
_ADDRESS: Final = re.compile(r"(^|_)(url|endpoints?|brokers?|addr|address|dsn_string|connection_string)(_|$)")


class Unsupported(NamedTuple):
    name: str
    kind: str
    value: str = ""  # only if it is no secret


def in_variables(names: Iterable[str], environ: Mapping[str, str]) -> Iterator[tuple[str, str]]:
    """Yield the name and the kind of each of these variables that asks for something unsupported."""
    for name in names:
        if name in VARIABLES or not (value := environ[name].strip()):  # a setting of ours has overridden it
            continue
        if name == "MINIO_CONFIG":
            yield name, CONFIG_FILE
        for rule in RULES:
            found = re.fullmatch(f"(MINIO_{rule.subsystem})_(?:{rule.key})(_.+)?", name, re.IGNORECASE)
            if not found or (found[2] and not _WITH_TARGETS.search(name.lower())) or not rule.applies(value):
                continue
            if not (rule.has_switch and is_off(environ.get(f"{found[1]}_ENABLE{found[2] or ''}", ""))):
                yield name, rule.kind


def in_stored(subsystem: str, target: str, values: Mapping[str, str]) -> Iterator[Unsupported]:
    """Yield what is unsupported in one target of a subsystem that `mc admin config set` has stored."""
    if is_off(values.get("enable", "")):
        return
    values = {**values, "enable": "on" if any(map(_ADDRESS.search, values)) else "off"}
    for rule in (each for each in RULES if re.fullmatch(each.subsystem, subsystem)):
        for key, value in values.items():
            if re.fullmatch(rule.key, key) and rule.applies(value):
                if _WITH_TARGETS.match(subsystem):
                    yield Unsupported(subsystem if target == "_" else f"{subsystem}:{target}", rule.kind)
                    return
                yield Unsupported(f"{subsystem} {key}", rule.kind, value if rule.kind == CORS else "")


def variables_of(config: Config) -> list[Unsupported]:
    return [Unsupported(name, kind) for name, kind in config.unsupported_variables]


def objection(setting: Unsupported, skipped: Collection[str], config: Config, *, copies_grants: bool = True) -> str:
    """Return why the server must not start without this setting, or "". Nobody may gain a right by its absence."""
    if setting.kind == ROOT_ACCESS:
        return (
            "BleepStore cannot switch off its root user, as MINIO_API_ROOT_ACCESS=off and every value but on do in "
            "MinIO; to allow root, set MINIO_API_ROOT_ACCESS=on"
        )
    if setting.kind == CONFIG_FILE:
        return "MinIO's YAML file is not read; give its addresses, drives and certificates as arguments instead"
    if setting.kind == CORS:
        is_chosen = config.server.cors_origins != ("*",) or "MINIO_" in config.sources.get("server.cors_origins", "")
        return "" if is_chosen else f"it limits browsers; set MINIO_API_CORS_ALLOW_ORIGIN='{setting.value}'"
    if setting.kind == OPENID_ROLES and config.auth.openid_config_url:
        return "it decides the rights of the provider's users, and is not supported; unset auth.openid_config_url"
    name = _SKIPPED_AS.get(setting.kind, setting.kind)
    kind = KINDS[name]
    needed = (name, *kind.grants) if copies_grants else (name,)
    if kind.is_met(config) or set(needed) <= set(skipped):
        return ""
    without = " and the grants that depend on it" if needed[1:] else ""
    return f"{setting.value or kind.reason}; --skip {','.join(needed)} omits it{without}"


def check_variables(config: Config) -> None:
    """Refuse to serve without a restriction that one of MinIO's variables asks for. Raises: ConfigError.

    A take-over that is still to be finished makes a stricter check of its own.
    """
    if ENV_FILE in config.ignored_variables:
        _require_absent(os.environ.get(ENV_FILE, ""))
    found = [each for each in variables_of(config) if each.kind != TARGETS]  # a lost event gives nobody a right
    if not found:
        return
    record = records.read(config.data_dir) if config.data_dir else None
    if config.minio_volume and (record is None or record.state != records.DONE):
        return
    skipped = {*config.server.minio_skip, *(record.skipped if record else ())}
    reasons = {each.name: objection(each, skipped, config, copies_grants=False) for each in found}
    if lines := "".join(f"\n  {name}: {reason}" for name, reason in reasons.items() if reason):
        raise ConfigError(
            f"these variables restrict or protect in MinIO, and would have no effect here:"
            f"{lines.replace('--skip ', 'server.minio_skip=')}\nTo do without one, remove it. Where a line names "
            "a value for server.minio_skip, you can instead add that to BLEEPSTORE_SERVER_MINIO_SKIP, with commas between "
            "several"
        )


def _require_absent(path: str) -> None:
    """Raise ConfigError unless the environment file is known not to exist. Otherwise it may hold restrictions."""
    try:
        os.stat(path)
    except PermissionError:
        raise ConfigError(f"{ENV_FILE}: the server's user cannot access its directory") from None
    except OSError:
        pass
