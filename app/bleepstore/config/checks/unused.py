"""Refuses a setting that promises to protect data, but would have no effect. Its author relies on that protection."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from bleepstore.config.kinds import ConfigError, Given, source_of, walk
from bleepstore.config.model import Config


def check(config: Config, given: Mapping[str, Given]) -> None:
    """A flag or a variable may turn off what the file has set up. Raises: ConfigError."""
    for prefix, switch, consequence in _switched_off(config):
        rank = given[switch].rank if switch in given else -1
        paths = {path for path, entry in given.items() if path.startswith(prefix) and entry.rank >= rank}
        for each, default in zip(walk(config), walk(Config()), strict=True) if paths else ():
            if each.path in paths and each.default != default.default:
                raise ConfigError(f"{source_of(given, each.path)}: would have no effect, {consequence}")


def _switched_off(config: Config) -> Iterator[tuple[str | tuple[str, ...], str, str]]:
    """Yield the beginnings of the settings that are not used, the setting that decides so, and what to tell the operator."""
    storage, or_remove = config.storage, "or remove this setting"
    if storage.backend != "tiered":
        advice = f"so nothing would be copied to a cold tier. Set storage.backend: tiered, {or_remove}"
        yield "storage.tiered.", "storage.backend", advice
    if not storage.uses_pool:
        advice = f"so no disk could be lost. Set storage.erasure.disks, {or_remove}"
        yield ("storage.erasure.data", "storage.erasure.parity"), "storage.backend", advice
    if not config.backup.repository:
        advice = f"so no backup would be made. Set backup.repository, {or_remove}"
        yield "backup.every_s", "backup.repository", advice
    if not (config.encryption.kms or config.encryption.former_kms):
        advice = f"so no key management service would be used. Set encryption.kms, {or_remove}"
        yield ("encryption.kms_endpoint_url", "encryption.kms_token_file"), "encryption.kms", advice
    if storage.gateway and storage.gateway.writable:
        advice = "because every new bucket is a folder of the gateway, where deletes are final. Remove one of the two"
        yield "trash.keep", "", advice
