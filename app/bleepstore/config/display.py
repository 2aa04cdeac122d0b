"""Prepares the configuration for display: each setting with its value and source, and with secrets masked."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, NamedTuple, cast

from bleepstore.config.checks.general import MASK
from bleepstore.config.kinds import walk, without_logins
from bleepstore.config.model import Config, entry_settings
from bleepstore.config.paths.files import absolute
from bleepstore.config.sections.auth import DEFAULT_SECRET_KEY
from bleepstore.config.sections.notifications import Targets
from bleepstore.config.values.backends import Backend
from bleepstore.config.values.buckets import DefaultBucket
from bleepstore.config.values.keys import MasterKey
from bleepstore.config.values.origins import Origin
from bleepstore.config.values.users import User

if TYPE_CHECKING:
    from bleepstore.config.values.targets import TargetSettings


class Shown(NamedTuple):
    """One setting for display. `value` is JSON-serialisable. `source` is where it was set, or empty for a default."""

    path: str
    value: object
    source: str


def shown(config: Config, sources: Mapping[str, str]) -> Iterator[Shown]:
    """Yield all settings in declaration order, with absolute paths and masked secrets."""
    # When `walk` is given a loaded configuration, each setting's `default` is its configured value.
    for setting in walk(absolute(config)):
        value = _value(setting.default, is_secret=setting.is_secret)
        if isinstance(setting.kind, Targets):
            value = [target.described() for target in cast("tuple[TargetSettings, ...]", setting.default)]
        yield Shown(setting.path, without_logins(value), sources.get(setting.path, ""))


def _value(value: object, *, is_secret: bool) -> object:
    if isinstance(value, tuple):
        backends = {item.name: _backend(item) for item in value if isinstance(item, Backend)}
        origins = {item.name: _origin(item) for item in value if isinstance(item, Origin)}
        return backends or origins or [_item(item) for item in value]
    # The default secret is public. Leaving it unmasked keeps the output usable as a configuration file.
    return MASK if is_secret and value and value != DEFAULT_SECRET_KEY else value


def _item(item: object) -> object:
    if isinstance(item, DefaultBucket):
        return str(item)
    if isinstance(item, MasterKey):
        return f"{item.name}:{MASK}"
    return _user(item) if isinstance(item, User) else item


def _user(user: User) -> dict[str, str]:
    return {"name": user.name, "id": user.id, "access_key": user.access_key, "secret_key": MASK}


def _origin(origin: Origin) -> dict[str, object]:
    described: dict[str, object] = {"backend": origin.backend, "attach_as": origin.attach_as}
    described |= {"exclude": list(origin.exclude), "include_backups": origin.include_backups}
    described |= {"writable": origin.writable, "gateway": origin.gateway}
    if origin.path:
        return described | {"path": origin.path}
    settings = walk(getattr(origin, origin.backend))
    section = {each.path: MASK if each.is_secret else each.default for each in settings if each.default}
    flags = {"anonymous": origin.anonymous, "verify_etags": origin.verify_etags, "tags": origin.tags}
    return described | {origin.backend: section} | flags


def _backend(backend: Backend) -> dict[str, object]:
    described: dict[str, object] = {"backend": backend.kind, "buckets": list(backend.buckets)}
    described |= {"location": backend.location, "default": backend.is_default}
    if backend.storage_class:
        described["storage_class"] = backend.storage_class
    settings = entry_settings()
    for path, value in backend.values:
        _, *sections, name = path.split(".")
        inner = described
        for section in sections:
            inner = inner.setdefault(section, {})  # type: ignore[assignment]  # a section is a mapping, made here
        inner[name] = MASK if settings[".".join((*sections, name))].is_secret and value else value
    return described
