"""Drops root privileges when a command starts as root in the container image.

The image starts as root because container engines create volume directories with root as their owner. Before opening
the store, every command switches to an unprivileged user or to the owner of the data. The image names that unprivileged
user in the environment variable BLEEPSTORE_RUN_AS. See specs/decisions/0048.
"""

from __future__ import annotations

import os
import re
import shlex
import stat
import sys
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from errno import EACCES
from typing import Final

from bleepstore.config import Config, ConfigError
from bleepstore.config.kinds import fill, walk
from bleepstore.config.minio.data_dir import check_minio_data, has_only_minio_data
from bleepstore.config.minio.options import ARGUMENTS, VOLUMES
from bleepstore.config.paths.relative import STORAGE_PATHS
from bleepstore.minio.launch import Loaded
from bleepstore.observe.terminal import notify
from bleepstore.runtime.data_lock import CONTENT_MAX_BYTES, LOCK_NAME
from bleepstore.util import syscalls
from bleepstore.util.file_modes import is_permission_denied, nearest_existing, with_user_advice
from bleepstore.util.text_files import read_bytes

# A copy of setpriv(1) that is set-user-ID to the image's user and that only root can access. See the Dockerfile.
SETPRIV: Final = "/opt/bleepstore/root-only/setpriv"

_SERVER_LOCK_START: Final = re.compile(rb"[0-9a-f]{16} \d+ ")  # matches the lock file once a server has started
_PR_SET_DUMPABLE: Final = 4


@dataclass(frozen=True, slots=True)
class Account:
    uid: int
    gid: int


def load_and_drop(
    run_as: str, load: Callable[[], Loaded], directory: str, arguments: Sequence[str], *, uses_data: bool
) -> Loaded:
    """Load the configuration as root, prepare the data directory (`directory`), and drop privileges permanently.

    `run_as` is the UID:GID to switch to.

    Some containers do not allow a process to change its user. In that case, this function tries to restart the command
    as the `run_as` user, through the set-user-ID program SETPRIV. `arguments` is the command line for that restart.

    Raises: ConfigError.
    """
    wanted, directory = _parse(run_as), os.path.abspath(directory)
    if wanted.uid == 0:
        return load()
    try:
        account = _choose_account(wanted, directory)
    except OSError:  # the container has no capabilities, or a rootless engine maps only root
        _restart_as(wanted, directory, arguments, uses_data=uses_data)
        return load()
    if account.uid == 0:
        return _stay_root(load(), wanted, directory, uses_data=uses_data)
    home = os.environ.get("HOME", "/")
    _prepare_home_and_streams()
    try:
        config, sources = load()
    except ConfigError as error:
        if not is_permission_denied(str(error)):
            raise
        _become(account)  # on NFS, root may be denied a file that the user can read
        return load()
    store = os.path.abspath(config.data_dir or directory)  # the configuration may keep the data elsewhere
    disks = {"cluster.data_dir": [config.cluster.data_dir], "storage.erasure.disks": config.storage.erasure.disks}
    volumes = _volumes(disks, sources) if uses_data and config.storage.uses_pool else []
    owned = next((path for path in volumes if _owner(path).uid), None)
    if store != directory and os.path.exists(os.path.join(store, LOCK_NAME)):
        account = _choose_account(wanted, store)
        if account.uid == 0:
            os.environ["HOME"] = home
            return _stay_root(load(), wanted, store, uses_data=uses_data)
    else:
        if owned is not None:
            account = _choose_account(wanted, owned)
        elif not _is_below(store, directory):
            _set_real(account := wanted)
        if uses_data and _is_below(store, directory) and not os.access(nearest_existing(directory), os.W_OK | os.X_OK):
            check_minio_data(directory)
            _prepare_directory(directory, account)
    cold = _volumes({"storage.tiered.directory": [config.storage.cold_directory]}, sources) if uses_data else []
    _prepare_empty_volumes([*volumes, *cold], account)
    config = _with_readable_certificate(config)
    _become(account)
    if uses_data:
        _warn_of_unwritable_paths(config, store)
    return config, sources


def _parse(run_as: str) -> Account:
    if not syscalls.IS_LINUX:
        raise ConfigError("BLEEPSTORE_RUN_AS: changing the user needs Linux")
    found = re.fullmatch(r"(\d{1,10})(?::(\d{1,10}))?", run_as, re.ASCII)
    if found is None or any(int(number) >= 1 << 31 for number in found.groups("0")):
        raise ConfigError(f"BLEEPSTORE_RUN_AS: expected the numbers UID or UID:GID, not {run_as!r}")
    # A non-root group assigned to the container, for example by Kubernetes' runAsGroup, takes precedence.
    return Account(int(found[1]), os.getgid() or int(found[2] or 0))


def _choose_account(wanted: Account, directory: str) -> Account:
    """Choose the account that will use the data directory, and set the process's real UID and GID to that account's.

    Normally this is the account `wanted`. If that account cannot write to the existing data but the data's owner can,
    the owner is chosen instead.

    The effective UID stays root, so the process can still open any file. Meanwhile `os.access`, which checks the real
    UID, shows what the chosen account will be allowed to do.

    Raises: OSError if the user cannot be changed.
    """
    # Drop only root's group. Any other supplementary groups were assigned to the container.
    os.setgroups([group for group in os.getgroups() if group != 0])
    path = nearest_existing(os.path.join(directory, LOCK_NAME))
    owner = _owner(path)
    for account in (wanted, owner) if owner.uid or _was_served_by_root(directory) else ():
        _set_real(account)
        if os.access(path, os.W_OK):
            return account
    _set_real(wanted)
    return wanted


def _volumes(settings: Mapping[str, Sequence[str]], sources: dict[str, str]) -> list[str]:
    """Return the paths of the settings that flags or variables have set, if these directories exist.

    A path in the configuration file or through a symbolic link does not count, because the unprivileged user may control
    both. A missing directory is a volume that is not mounted, so root must not create it in the container.
    """
    names = (name for name in settings if sources.get(name, "").startswith(("--", "BLEEPSTORE_", ARGUMENTS, VOLUMES)))
    paths = (os.path.abspath(path) for name in names for path in settings[name] if path)
    return [path for path in paths if os.path.isdir(path) and os.path.realpath(path) == path]


def _prepare_empty_volumes(volumes: Sequence[str], account: Account) -> None:
    for path in volumes:
        with suppress(OSError):  # the server reports a failed disk, and runs without it
            if not os.access(path, os.W_OK | os.X_OK) and set(os.listdir(path)) <= {"lost+found"}:
                _prepare_directory(path, account)


def _stay_root(loaded: Loaded, wanted: Account, store: str, *, uses_data: bool) -> Loaded:
    if uses_data:
        others = (path for path in _written_paths(loaded[0]) if not _is_below(path, store))
        paths = shlex.join([store, *(path for path in others if os.path.isdir(path) or os.path.isfile(path))])
        notify(f"running as root, because root created the store. To change that: chown -R {wanted.uid} {paths}")
    return loaded


def _warn_of_unwritable_paths(config: Config, store: str) -> None:
    """Warn about each configured backend path or audit log path that the current user cannot write to.

    The warning is needed because an unwritable path of this kind does not stop the server from starting. The data
    directory (`store`) gets no warning, because the server checks that directory at startup.
    """
    is_denied = not os.access(nearest_existing(os.path.join(store, LOCK_NAME)), os.W_OK)
    others = (path for path in _written_paths(config) if not (is_denied and _is_below(path, store)))
    for path in dict.fromkeys(map(nearest_existing, others)):
        if not (os.access(path, os.W_OK) or _is_below(store, path) or os.statvfs(path).f_flag & os.ST_RDONLY):
            notify(with_user_advice(f"{path}: {os.strerror(EACCES)}. Make it writable for user {os.geteuid()}"))


def _written_paths(config: Config) -> list[str]:
    """Return the absolute paths of the local backends' data and of the audit file."""
    storage = config.storage
    paths = [storage.local.root_dir if storage.uses_root_dir else {"sqlite": storage.sqlite.path}.get(storage.backend)]
    paths += [*storage.erasure.disks, storage.cold_directory]
    paths += [str(dict(each.values).get(STORAGE_PATHS.get(each.kind, ""), "")) for each in storage.backends]
    return [os.path.abspath(path) for path in (*paths, config.observability.audit_file) if path]


def _set_real(account: Account) -> None:
    os.setresgid(account.gid, -1, -1)
    os.setresuid(account.uid, -1, -1)


def _become(account: Account) -> None:
    import ctypes

    os.setresgid(account.gid, account.gid, account.gid)
    os.setresuid(account.uid, account.uid, account.uid)
    # After a user change, the process's files in /proc belong to root unless it is dumpable. Worker metrics read them.
    ctypes.CDLL(None).prctl(_PR_SET_DUMPABLE, ctypes.c_ulong(1))


def _restart_as(wanted: Account, directory: str, arguments: Sequence[str], *, uses_data: bool) -> None:
    """Re-execute the command as the account `wanted`, through the set-user-ID program SETPRIV.

    This works even in a container without Linux capabilities. On success, the function does not return. If it cannot
    switch users, it returns and the command keeps running as root.

    Raises: ConfigError if it cannot switch users and the command uses data that belongs to a user other than root.
    """
    setpriv = [SETPRIV, f"--reuid={wanted.uid}", f"--regid={wanted.gid}", "--keep-groups"]
    if not _was_served_by_root(directory) and _succeeds([*setpriv, "true"]):
        if uses_data and not has_only_minio_data(directory):
            _prepare_directory(directory, wanted)
        _prepare_home_and_streams()
        os.execv(SETPRIV, [*setpriv, sys.executable, "-P", "-m", "bleepstore", *arguments])  # noqa: S606
    if not uses_data:
        return
    owner = _owner(nearest_existing(os.path.join(directory, LOCK_NAME)))
    if owner.uid:
        raise ConfigError(
            f"the data in {directory} belongs to user {owner.uid}, and this container may not change its user. "
            f'Start it with --user {owner.uid}:{owner.gid}, or in a Compose file with user: "{owner.uid}:{owner.gid}"'
        )
    notify("running as root, because this container may not change its user. Use --user to choose another")


def _succeeds(command: Sequence[str]) -> bool:
    import subprocess

    try:
        return subprocess.call(command, stderr=subprocess.DEVNULL) == 0
    except OSError:
        return False


def _prepare_home_and_streams() -> None:
    """Keep HOME and the standard streams accessible after root is dropped, as they are with `docker run --user`."""
    if os.environ.get("HOME") == "/root":
        os.environ["HOME"] = "/"
    for fd in (0, 1, 2):
        with suppress(OSError):
            if os.isatty(fd) or os.readlink(f"/proc/self/fd/{fd}").startswith("pipe:"):
                os.fchmod(fd, 0o666)


def _prepare_directory(directory: str, account: Account) -> None:
    """Create the data directory and, if root owns it, make it writable for the account.

    The directory's contents do not change, and symbolic links are not followed. Errors, for example on a read-only
    mount or NFS, are ignored because the server's own check reports them.
    """
    if os.path.realpath(directory) != directory:
        return
    with suppress(OSError):
        os.makedirs(directory, exist_ok=True)
        fd = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
        try:
            if os.readlink(f"/proc/self/fd/{fd}") != directory:  # a parent has just been replaced by a link
                return
            status = os.fstat(fd)
            if status.st_uid != 0 or status.st_mode & stat.S_IWOTH:
                return
            if status.st_gid != account.gid:
                os.fchown(fd, account.uid, -1)
                notify(f"{directory} was owned by root, and now belongs to user {account.uid}")
            elif ~status.st_mode & stat.S_IRWXG:
                # Keep the owner: with a rootless engine, "root" is the host user who started the container.
                os.fchmod(fd, stat.S_IMODE(status.st_mode) | stat.S_IRWXG)
                notify(f"{directory} is owned by root, and is now writable by its group, {account.gid}")
        finally:
            os.close(fd)


def _with_readable_certificate(config: Config) -> Config:
    """Return a configuration whose TLS certificates and keys stay readable after privileges are dropped.

    Each TLS file that the new user cannot read is copied to an in-memory file, and the configuration points to the
    copy. The copies stay open for the life of the process, because workers open them later.
    """
    files = (*walk(config.server.tls, "server.tls."), *walk(config.client, "client."))
    copies: dict[str, object] = {each.path: _readable(str(each.default)) for each in files}
    copies["further_pairs"] = tuple((_readable(cert), _readable(key)) for cert, key in config.further_pairs)
    return fill(config, copies)


def _readable(path: str) -> str:
    return syscalls.lasting_file("tls", read_bytes(path)) if path and not os.access(path, os.R_OK) else path


def _was_served_by_root(directory: str) -> bool:
    """Return whether a server has run as root in this directory.

    The evidence is a lock file that root owns and that contains what a server writes.
    """
    try:
        with open(
            os.open(os.path.join(directory, LOCK_NAME), os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK), "rb"
        ) as lock:
            # Checking the owner is not enough: an unprivileged user could give the lock file's name to any root-owned
            # file in the directory, by renaming it.
            return os.fstat(lock.fileno()).st_uid == 0 and bool(
                _SERVER_LOCK_START.match(lock.read(CONTENT_MAX_BYTES) or b"")
            )
    except OSError:
        return False


def _owner(path: str) -> Account:
    status = os.lstat(path) if os.path.basename(path) == LOCK_NAME else os.stat(path)
    return Account(status.st_uid, status.st_gid)


def _is_below(path: str, directory: str) -> bool:
    return os.path.commonpath((os.path.abspath(path), directory)) == directory
