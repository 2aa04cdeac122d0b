"""`bleepstore config check-upgrade`: checks new settings and a new state file, away from the server and its data.

A state may depend on the store, such as on a policy that was made by hand, and on the new settings, such as on a new
origin. The running server knows only the former, and an empty store only the latter. So if the settings change, only
what both refuse is a mistake.
"""

from __future__ import annotations

import sys
from contextlib import closing
from dataclasses import replace

from bleepstore.admin.state_file.plan import Problem
from bleepstore.bootstrap.state_file import problems_in
from bleepstore.bootstrap.store_factory import build_store
from bleepstore.cli.admin.apply import PROBLEMS_MAX
from bleepstore.cli.admin.client import AdminClient, AdminError
from bleepstore.config import Config, ConfigError
from bleepstore.config.display import shown
from bleepstore.config.kinds import fill
from bleepstore.config.state_file.file import StateFile


def check_state(config: Config, path: str, url: str) -> None:
    """Check the state file at `path` with the administration API at `url`. Raises: ConfigError."""
    file = StateFile(path)
    alone = _in_empty_store(config, file)
    try:
        with closing(AdminClient(config, url, config.server.tls.cert_file)) as client:
            problems = _in_running_server(client, file)
            if problems and not _has_settings(client, config):
                places = {each.at[:3] for each in alone}
                problems = [each for each in problems if each.at[:3] in places]
    except AdminError as error:
        _warn(f"the running server cannot try the state: {error}")
        problems = alone if config.server.state_file else []  # only then would a mistake stop the new server
        for each in [] if problems else alone[:PROBLEMS_MAX]:
            _warn(f"a new store would refuse {file.explain(each.at, each.message)}")
    if problems:
        raise ConfigError("\n".join(file.explain(each.at, each.message) for each in problems[:PROBLEMS_MAX]))


def _in_empty_store(config: Config, file: StateFile) -> list[Problem]:
    in_memory = fill(config, {"metadata.engine": "memory", "storage.backend": "memory"})
    store = build_store(replace(in_memory, cluster=Config().cluster), is_command=True)
    with closing(store.metadata):
        store.metadata.open()
        return problems_in(file, store, config.server.default_buckets)


def _in_running_server(client: AdminClient, file: StateFile) -> list[Problem]:
    result = client.request("POST", "state", body={"state": file.state, "dry_run": True})
    return [Problem(tuple(each["at"]), each["code"], each["message"]) for each in result["problems"]]


def _has_settings(client: AdminClient, config: Config) -> bool:
    """Return whether the server runs with these settings, except those that differ between the nodes of a cluster."""
    running = {each["name"]: each["value"] for each in client.request("GET", "config")["settings"]}
    new = (each for each in shown(config, {}) if not each.path.startswith("cluster."))
    return all(running.get(each.path, each.value) == each.value for each in new)


def _warn(text: str) -> None:
    print(f"warning: {text}", file=sys.stderr)
