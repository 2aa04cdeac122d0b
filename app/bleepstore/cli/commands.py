"""The argument parser and entry point of `bleepstore`.

Each command imports its modules when it runs, so that `serve` does not load the code of other commands. Exit codes: 0
for success, 1 if the command failed or found problems, 2 for a usage or configuration error.
"""

from __future__ import annotations

import argparse
import gc
import os
import sys
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from bleepstore.cli.invocation import INTERRUPTED, OK, PROBLEMS, USAGE, Command, Commands, Invocation, with_command
from bleepstore.config import ConfigError, all_settings, load_with_sources
from bleepstore.config.kinds import Setting
from bleepstore.config.minio import data_dir as minio_data, options as minio
from bleepstore.config.minio.taken_over import store_of
from bleepstore.config.sources.readers import DATA_DIR, EXCLUDE_FLAGS, ORIGIN_FLAGS, data_dir
from bleepstore.util.file_modes import with_user_advice
from bleepstore.util.lazy_import import LazyModule, import_later
from bleepstore.version import __version__

if TYPE_CHECKING:
    from bleepstore.cli.privileges import Loaded
    from bleepstore.cli.startup import bitnami, certs_dir, data_dir_flag, discovery, record, roles
    from bleepstore.config import Config
    from bleepstore.config.loading import Implied
else:
    bitnami = LazyModule("bleepstore.cli.startup.bitnami")
    certs_dir = LazyModule("bleepstore.cli.startup.certs_dir")
    data_dir_flag = LazyModule("bleepstore.cli.startup.data_dir_flag")
    discovery = LazyModule("bleepstore.cli.startup.discovery")
    record = LazyModule("bleepstore.cli.startup.record")
    roles = LazyModule("bleepstore.cli.startup.roles")

VERSION_LINE = f"bleepstore {__version__}"
# argparse imports shutil, which loads these two libraries only to learn that they exist.
DEFERRED_SHUTIL_IMPORTS = ("bz2", "lzma")
# The garbage collector's threshold. A start creates little garbage, and the default would examine each object thrice.
YOUNG_OBJECTS_AT_START = 10_000

# Settings that have a short flag in addition to the one with their full name.
SHORT_FLAGS = {
    "server.host": "--host",
    "server.port": "--port",
    "server.workers": "--workers",
    "server.log_level": "--log-level",
    "server.log_format": "--log-format",
}


_Parser = argparse.ArgumentParser


def main(arguments: Sequence[str] | None = None) -> int:
    """Run one command and return its exit code. Without `arguments`, the command is the whole process."""
    try:
        return _main(with_command(sys.argv[1:] if arguments is None else list(arguments)))
    finally:
        if arguments is None and "_ssl" in sys.modules:
            from bleepstore.util.syscalls import skip_c_exit_handlers

            skip_c_exit_handlers()


def _main(arguments: list[str]) -> int:
    if arguments[:1] in (["serve"], ["server"]):
        for name in DEFERRED_SHUTIL_IMPORTS:
            import_later(name)
        # argparse looks for translations of its messages, which loads `locale` and its tables of 0.5 MB.
        vars(argparse).update(_=str)
    gc.set_threshold(YOUNG_OBJECTS_AT_START)
    if arguments[:1] == ["gateway"]:
        from bleepstore.cli.gateway import advice

        print(f"bleepstore: {advice(arguments[1:])}", file=sys.stderr)
        return USAGE
    options = _parse(arguments)
    if "prints" in options:
        print(options.prints(options))
        return OK
    try:
        if options.command is serve and (theirs := _bitnami_dir(options)):
            arguments = ["server", theirs, *arguments[1:]]
            options = _parse(arguments)
            environ = minio.with_env_file(os.environ)
            options.usual_certs_dir = environ.get(minio.BITNAMI_CERTS_VARIABLE) or minio.BITNAMI_CERTS_DIR
        return _run(options, arguments)
    except ConfigError as error:
        print(f"bleepstore: {with_user_advice(str(error))}", file=sys.stderr)
        return USAGE
    except KeyboardInterrupt:
        return INTERRUPTED
    except BrokenPipeError:
        # The consumer closed the pipe, as `head` does. Closing stderr suppresses Python's own message about it.
        sys.stderr.close()
        return PROBLEMS


def _run(options: argparse.Namespace, arguments: Sequence[str]) -> int:
    """Load the configuration, drop root's privileges in the image, and run the command. Raises: ConfigError."""
    defaults = options.defaults if "defaults" in options else {}
    overrides, uses_data = _overrides(options), "needs_no_data" not in options
    is_server, running, recorded = options.command in (serve, server), None, {}
    if not is_server and data_dir(overrides, os.environ):
        if running := discovery.find(overrides, options.config, uses_data=uses_data):
            recorded = discovery.place(running)
            overrides = recorded | overrides
        elif theirs := _bitnami_dir(options):
            overrides[DATA_DIR] = theirs
    read = partial(load_with_sources, overrides, path=options.config, defaults=defaults, reads_data=uses_data)
    read = partial(read, implied=_node_settings(options, data_dir(overrides, os.environ), uses_data=uses_data))
    takes_over = options.command is server and DATA_DIR in overrides
    no_https = _why_no_https(options) if is_server else ""  # before dropping privileges: only root can read /root
    if options.command is server:
        certificates = _certs_dir(options) or _usual_certs_dir(options)
        if not _certs_dir(options) and (pair := minio.pair_in(certificates)):
            read = partial(read, defaults=defaults | pair)  # any setting of ours takes precedence
            arguments = ["server", f"--certs-dir={certificates}", *arguments[1:]]  # a restart has another home
        read = partial(_read_like_minio, partial(read, takes_over=takes_over), certificates)
    if options.command is server or (is_server and _is_for_bitnami()):
        read = partial(_read_with_restrictions, read)
    if os.geteuid() == 0 and (run_as := os.environ.get("BLEEPSTORE_RUN_AS")):
        from bleepstore.cli.privileges import load_and_drop
        from bleepstore.config.loading import is_in_origin

        directory = store_of(data_dir(overrides, os.environ) or "data", takes_over=takes_over)
        # Loading refuses a store inside an origin, but the directory may have to be prepared before that. Root never
        # prepares a directory that a record names, because the server's user wrote the record.
        prepares = uses_data and not recorded and not is_in_origin(directory, overrides, options.config)
        config, sources = load_and_drop(run_as, read, directory, arguments, uses_data=prepares)
    else:
        config, sources = read()
    if no_https and not config.server.tls.cert_file:
        raise ConfigError(f"{no_https}. The server does not fall back to plain HTTP")
    if running:
        config, sources = discovery.with_addresses(running, config, sources)
    elif uses_data and options.data_dir and options.command is not server:
        data_dir_flag.require_effect(options.data_dir, config, sources)
    if is_server:
        _prepare_server(config, overrides, options.config)
    command: Command = options.command
    return command(Invocation(options, config, sources, lambda: read()[0]))


# -- The commands ------------------------------------------------------------------------------------------------


def serve(invocation: Invocation) -> int:
    from bleepstore.server.run import serve as run

    _prepare_store(invocation.config)
    _record_node(invocation)
    return run(invocation.config, invocation.reread)


def server(invocation: Invocation) -> int:
    from bleepstore.server.run import serve as run

    taken, reread = _prepare_store(invocation.config), invocation.reread
    with_directory_buckets = partial(minio_data.with_directory_buckets, taken=taken)
    for line in minio_data.skipped_directory_warnings(invocation.config, taken):
        print(f"bleepstore: {line}", file=sys.stderr)
    _record_node(invocation)
    return run(with_directory_buckets(invocation.config), lambda: with_directory_buckets(reread()))


def config_check(invocation: Invocation) -> int:
    from bleepstore.cli.config_check import check

    _check_for_minio_data(invocation.config)
    return check(invocation)


def config_show(invocation: Invocation) -> int:
    from bleepstore.cli import config_show as shown_config

    print(shown_config.rendered(invocation.config, invocation.sources), end="")
    return OK


# -- The parser --------------------------------------------------------------------------------------------------


def _parse(arguments: Sequence[str]) -> argparse.Namespace:
    """Return the options, or exit with a usage error. The parser is local, so that a server does not keep it."""
    parser = _parser(groups=arguments[:1], words=arguments)
    options, unknown = parser.parse_known_args(arguments)
    chosen = vars(options).pop("parser")
    if unknown:
        from bleepstore.cli.help import unrecognized

        parser.error(unrecognized(unknown, chosen))
    return options


def _parser(
    *, groups: Collection[str] = ("admin", "cluster", "disk", "tier"), words: Collection[str] | None = None
) -> argparse.ArgumentParser:
    """Build the parser for all commands. `words` is as in `Commands`.

    The subcommands of a group, such as `admin`, are omitted unless `groups` has that name, because building their
    parsers slows down startup. If `groups` names `serve` or `server`, all other commands are omitted too.
    """
    is_server = "serve" in groups or "server" in groups
    settings = _settings_parser(SHORT_FLAGS if is_server else ())
    server_settings = _settings_parser(SHORT_FLAGS) if words is None else settings
    parser = _Parser("bleepstore", description="An S3-compatible object store.", add_help=False, allow_abbrev=False)
    commands = Commands(parser, settings, words=words)
    parser.add_argument("-h", "--help", action=_ListCommands, nargs=0, const=commands, help="list the commands")
    parser.add_argument("--version", action="version", version=VERSION_LINE, help="print the version and exit")
    add = partial(commands.add, settings=server_settings)
    add("serve", serve, "Run the server. This is the default if you give only options.")
    _add_server(add("server", server, "Run the server with MinIO's command line: `server DIR --address :9000`."))
    if not is_server:
        from bleepstore.cli import options

        options.add_store_commands(commands, groups)
        options.add_healthcheck(commands)
        options.add_presign(commands)
        _add_tools(commands, groups)
    return parser


def _add_tools(commands: Commands, groups: Collection[str]) -> None:
    group = commands.group("config", "Inspect the configuration.")
    group.add("check", config_check, "Check whether the server would start.").add_argument(
        "--offline", action="store_true", help="check only the settings, not this machine or the stored data"
    )
    group.add("show", config_show, "Print every setting and its source, with secrets masked.")
    group = commands.group("admin", "Manage a running server's users, keys, buckets and more.")
    if "admin" in groups:
        from bleepstore.cli.admin import command as admin

        admin.add_commands(group)
    shells = commands.add_parser("completion", "Print a shell completion script.")
    shells.add_argument("shell", choices=("bash", "zsh", "tcsh"), help="the shell to generate the script for")
    shells.set_defaults(prints=_completion)
    commands.add_parser("version", "Print the version.").set_defaults(prints=lambda _: VERSION_LINE)


def _add_server(parser: _Parser) -> None:
    parser.usage = "bleepstore server DIR [--address [HOST]:PORT] [OPTION …]"
    text = "data directory, drives, or a cluster's drives as http://node{1...4}/data{1...2}; default: MINIO_VOLUMES"
    parser.add_argument("directories", nargs="*", metavar="DIR", help=text)
    parser.add_argument("--address", metavar="[HOST]:PORT", help="address to listen on; default: :9000 (all addresses)")
    parser.add_argument(
        "--console-address",
        metavar="[HOST]:PORT",
        help="address of the web console; same as --server.console_bind",
    )
    text = "directory with public.crt and private.key for HTTPS, further pairs in subdirectories, and CAs/"
    parser.add_argument("--certs-dir", "-S", metavar="DIR", help=f"{text}; default: {minio.CERTS_DIR}")
    parser.add_argument("--config-dir", "-C", metavar="DIR", help="used as --certs-dir if that is not given")
    for flag in ("--quiet", "--anonymous", "--compat", "--no-compat"):
        parser.add_argument(flag, action="store_true", help="accepted for compatibility; has no effect")
    parser.add_argument("--json", dest="server.log_format", action="store_const", const="json", help="log as JSON")
    parser.set_defaults(defaults=minio.DEFAULTS, usual_certs_dir=minio.CERTS_DIR)


class _ListCommands(argparse.Action):
    """The argparse action for `bleepstore --help`. Its `const` holds the `Commands`."""

    def __call__(self, parser: _Parser, *_: object) -> None:
        from bleepstore.cli.help import overview

        print(overview(parser, self.const.summaries))
        parser.exit()


class _ExplainSettings(argparse.Action):
    """The argparse action for `--help-settings`, which prints the help for all settings.

    The settings have their own flag because there are too many to list in each command's `--help`.
    """

    def __call__(self, parser: _Parser, *_: object) -> None:
        print(_settings_parser(all_settings(), usage=argparse.SUPPRESS).format_help().strip())
        parser.exit()


def _settings_parser(explained: Collection[str] = (), usage: str | None = None) -> _Parser:
    """Return a parser with a flag for every setting. Its help shows only the settings in `explained`."""
    parser = argparse.ArgumentParser(usage=usage, add_help=False, allow_abbrev=False)
    parser.add_argument("--config", metavar="FILE", help="configuration file (YAML or TOML)")
    parser.add_argument("--data-dir", metavar="DIR", help="data directory, for DIR/metadata.db and DIR/objects")
    text = "serve an existing directory as a read-only bucket; may be repeated" if explained else argparse.SUPPRESS
    parser.add_argument("--origin", action="append", dest=ORIGIN_FLAGS, metavar="BUCKET=DIRECTORY", help=text)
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


def _help(setting: Setting) -> str:
    default = "" if setting.is_secret or setting.default in ("", ()) else f" (default: {setting.default})"
    return (setting.help + default).replace("%", "%%")


def _overrides(options: argparse.Namespace) -> dict[str, str]:
    names = [*all_settings(), "data_dir"]
    given = {name: value for name in names if (value := getattr(options, name, None)) is not None}
    given |= {name: "\0".join(each) for name in (ORIGIN_FLAGS, EXCLUDE_FLAGS) if (each := getattr(options, name, None))}
    if "directories" in options:
        theirs = minio.overrides(options.directories, options.address, options.console_address, _certs_dir(options))
        given = theirs | ({"server.dual_stack": "false"} if "server.host" in given else {}) | given
    # The server may get its credentials from flags that were not passed to this command. A command that needs no
    # credentials must therefore accept a configuration that has none.
    return given | ({"auth.enabled": "false"} if getattr(options, "is_anonymous", False) else {})


# -- Helpers -----------------------------------------------------------------------------------------------------


def _certs_dir(options: argparse.Namespace) -> str | None:
    directory: str | None = options.certs_dir or options.config_dir
    return directory


def _usual_certs_dir(options: argparse.Namespace) -> str | None:
    """Return the directory in which MinIO would look without --certs-dir, unless it is known not to exist."""
    directory: str = os.path.expanduser(options.usual_certs_dir)
    try:
        os.lstat(directory)
    except OSError as error:
        return directory if isinstance(error, PermissionError) else None
    return directory


def _why_no_https(options: argparse.Namespace) -> str:
    """Return what shows that a server was meant to have HTTPS, in case it gets no certificate, or ""."""
    if options.command is server:
        directory = _certs_dir(options) or _usual_certs_dir(options)
        # A closed home directory, as under systemd's ProtectHome, is no sign of a certificate.
        is_known = directory and (_certs_dir(options) or os.path.lexists(directory))
        if directory and is_known and (reason := certs_dir.why_no_https(directory)):
            return f"{reason}. HTTPS needs {minio.CERT_FILE} and {minio.KEY_FILE} there; for HTTP, remove both"
    if _is_for_bitnami() and minio.with_env_file(os.environ).get(minio.BITNAMI_SCHEME, "").lower() == "https":
        return f"{minio.BITNAMI_SCHEME} is https, but there is no certificate"
    return ""


def _read_with_restrictions(read: Callable[..., Loaded]) -> Loaded:
    """Load the configuration for a start or a reload, unless that would drop a restriction of MinIO's."""
    config, sources = read()
    if config.ignored_variables:
        from bleepstore.config.minio.restrictions import check_variables

        check_variables(config)
    return config, sources


def _read_like_minio(read: Callable[..., Loaded], directory: str | None) -> Loaded:
    """Load the configuration of `server`, whose --certs-dir is `directory`."""
    config, sources = read()
    if directory:
        config = certs_dir.with_certificates(config, directory)
        if os.environ.get(used := minio.BITNAMI_CERTS_VARIABLE) == directory:
            config = replace(config, ignored_variables=tuple(each for each in config.ignored_variables if each != used))
    return replace(config, is_like_minio=True), sources


def _is_for_bitnami() -> bool:
    """Return whether a container was set up for Bitnami's image. Ours sets BLEEPSTORE_DATA_DIR."""
    if not data_dir({}, os.environ):
        return False
    return bool(minio.with_env_file(os.environ).get(minio.DATA_DIR)) or os.path.isdir(minio.BITNAMI_ROOT)


def _bitnami_dir(options: argparse.Namespace) -> str | None:
    """Return Bitnami's data directory if it replaces the configured one."""
    if options.data_dir is not None or not _is_for_bitnami():
        return None
    return bitnami.directory(_overrides(options), options.config, warns=options.command is serve)


def _prepare_server(config: Config, overrides: Mapping[str, str], path: str | None) -> None:
    """Trust the CAs of --certs-dir, and leave what later commands need. `path` is that of --config."""
    from bleepstore.server.run import open_standard_streams

    open_standard_streams()  # first, because the files below stay open
    roles.mark(roles.SERVER)
    if config.authorities:
        certs_dir.trust(config.authorities)
    if config.is_like_minio and DATA_DIR in overrides and _is_for_bitnami():
        bitnami.mark(data_dir(overrides, os.environ))
    if config.is_like_minio or (data_dir({}, os.environ) and (overrides or path)):
        try:
            record.write(config, overrides, path)
        except OSError as error:
            print(f"bleepstore: give other commands this server's flags; it has no record: {error}", file=sys.stderr)


def _has_urls(options: argparse.Namespace) -> bool:
    return options.command is server and minio.has_urls(options.directories)


def _node_settings(options: argparse.Namespace, directory: str, *, uses_data: bool) -> Implied | None:
    """Return the supplier of a node's settings, for `server URL…` and for commands in that server's data directory."""
    if _has_urls(options):
        from bleepstore.cli.distributed.settings import FromUrls

        return FromUrls(minio.volumes(options.directories), minio.ARGUMENTS if options.directories else minio.VOLUMES)
    path = os.path.join(directory, minio.NODE_RECORD)
    if directory and options.command not in (serve, server) and os.path.exists(path):
        from bleepstore.cli.distributed.settings import from_record

        return partial(from_record, path, uses_data=uses_data)
    return None


def _record_node(invocation: Invocation) -> None:
    """Record the settings of `server URL…`. Any other server removes the record, which would mislead its commands."""
    directory = data_dir(_overrides(invocation.options), os.environ)
    if _has_urls(invocation.options):
        from bleepstore.cli.distributed.settings import record
        from bleepstore.cluster.greetings import derived_secret

        record(invocation.config, directory)
        if invocation.sources["cluster.secret"] == derived_secret.DERIVED:
            print(f"bleepstore: {derived_secret.ADVICE}", file=sys.stderr)
    elif directory and os.path.exists(path := os.path.join(directory, minio.NODE_RECORD)):
        with suppress(OSError):
            os.unlink(path)


def _prepare_store(config: Config) -> Collection[str]:
    """Take over MinIO's data if necessary, and return the names of MinIO's folders. Raises: ConfigError."""
    if not config.minio_volume:
        _check_for_minio_data(config)
        return ()
    from bleepstore.cli.take_over.start import prepare

    return prepare(config).buckets


def _check_for_minio_data(config: Config) -> None:
    """Check the data directory for MinIO's data.

    Raise ConfigError if it has MinIO's data but no BleepStore data. Print a warning if it has both.
    """
    minio_data.check_minio_data(config.data_dir)
    if warning := minio_data.minio_data_warning(config.data_dir):
        print(f"bleepstore: {warning}", file=sys.stderr)


def _completion(options: argparse.Namespace) -> str:
    import shtab

    return shtab.complete(_parser(), options.shell)
