"""The flags for the settings, which every command takes."""

from __future__ import annotations

import argparse
from collections.abc import Collection

from bleepstore.config import all_settings
from bleepstore.config.kinds import Setting
from bleepstore.config.sources.readers import (
    EXCLUDE_FLAGS,
    FLAGS_OF_ORIGINS,
    GATEWAY_FLAGS,
    ORIGIN_FLAGS,
    WRITABLE_FLAGS,
)

# Settings that have a short flag in addition to the one with their full name.
SHORT_FLAGS = {
    "server.host": "--host",
    "server.port": "--port",
    "server.workers": "--workers",
    "server.log_level": "--log-level",
    "server.log_format": "--log-format",
}


def settings_parser(explained: Collection[str] = (), usage: str | None = None) -> argparse.ArgumentParser:
    """Return a parser with a flag for every setting. Its help shows only the settings in `explained`."""
    parser = argparse.ArgumentParser(usage=usage, add_help=False, allow_abbrev=False)
    parser.add_argument("--config", metavar="FILE", help="configuration file (YAML or TOML)")
    parser.add_argument("--data-dir", metavar="DIR", help="data directory, for DIR/metadata.db and DIR/objects")
    text = "serve an existing directory as a read-only bucket; may be repeated" if explained else argparse.SUPPRESS
    parser.add_argument("--origin", action="append", dest=ORIGIN_FLAGS, metavar="BUCKET=DIRECTORY", help=text)
    text = "let clients write to this origin; may be repeated" if explained else argparse.SUPPRESS
    parser.add_argument("--origin-writable", action="append", dest=WRITABLE_FLAGS, metavar="ORIGIN", help=text)
    text = "serve each folder of a directory as a writable bucket" if explained else argparse.SUPPRESS
    parser.add_argument("--gateway", action="append", dest=GATEWAY_FLAGS, metavar="DIRECTORY", help=text)
    text = "names to hide in origins, like '.*'; may be repeated" if explained else argparse.SUPPRESS
    parser.add_argument("--origin-exclude", action="append", dest=EXCLUDE_FLAGS, metavar="PATTERN", help=text)
    parser.add_argument(
        "--help-settings", action=_ExplainSettings, nargs=0, help="list all settings with their flags, and exit"
    )
    where = "these can also be set in the configuration file or the environment: server.port is BLEEPSTORE_SERVER_PORT"
    group = parser.add_argument_group("settings", where) if explained else parser
    for setting in all_settings().values():
        names = [SHORT_FLAGS[setting.path], setting.flag] if setting.path in SHORT_FLAGS else [setting.flag]
        text = _help(setting) if setting.path in explained else argparse.SUPPRESS
        group.add_argument(*names, dest=setting.path, metavar="VALUE", help=text)
    return parser


def overrides(options: argparse.Namespace) -> dict[str, str]:
    """Return the settings that the flags give."""
    names = [*all_settings(), "data_dir"]
    given = {name: value for name in names if (value := getattr(options, name, None)) is not None}
    given |= {name: "\0".join(each) for name in FLAGS_OF_ORIGINS if (each := getattr(options, name, None))}
    # The server may get its credentials from flags that were not passed to this command. A command that needs no
    # credentials must therefore accept a configuration that has none.
    return given | ({"auth.enabled": "false"} if getattr(options, "is_anonymous", False) else {})


class _ExplainSettings(argparse.Action):
    """The argparse action for `--help-settings`, which prints the help for all settings.

    The settings have their own flag because there are too many to list in each command's `--help`.
    """

    def __call__(self, parser: argparse.ArgumentParser, *_: object) -> None:
        print(settings_parser(all_settings(), usage=argparse.SUPPRESS).format_help().strip())
        parser.exit()


def _help(setting: Setting) -> str:
    default = "" if setting.is_secret or setting.default in ("", ()) else f" (default: {setting.default})"
    return (setting.help + default).replace("%", "%%")
