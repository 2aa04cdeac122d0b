"""Admin API views for a cluster: its status, its nodes, and Raft."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import flask

from bleepstore import runtime
from bleepstore.admin.call import allowed, call
from bleepstore.admin.errors import NotFound
from bleepstore.cluster.status.reader import StatusReader
from bleepstore.config import Config
from bleepstore.core.mode import Effect

bp = flask.Blueprint("cluster", __name__, url_prefix="/cluster")


@bp.get("/status")
@allowed(Effect.NONE, "admin:ServerInfo")
def get_cluster_status() -> dict[str, Any]:
    return dict(_status())


@bp.get("/nodes")
@allowed(Effect.NONE, "admin:ServerInfo")
def list_cluster_nodes() -> dict[str, Any]:
    return {"nodes": _status()["nodes"]}


@bp.get("/raft/stats")
@allowed(Effect.NONE, "admin:ServerInfo")
def get_raft_stats() -> dict[str, Any]:
    config = _node_config(needs_raft=True)
    from bleepstore.cluster.status.report import nodes_of, raft_stats

    return {"nodes": raft_stats(runtime.offload(nodes_of, config))}


@bp.post("/raft/snapshot")
@allowed(Effect.CHANGE, "admin:ConfigUpdate")
def take_raft_snapshot() -> dict[str, Any]:
    config = _node_config(needs_raft=True)
    from bleepstore.cluster.status.report import take_snapshots

    return {"nodes": runtime.offload(take_snapshots, config)}


def _status() -> Mapping[str, Any]:
    _node_config()
    return call().store.features[StatusReader]()


def _node_config(*, needs_raft: bool = False) -> Config:
    """Return the server's configuration. Raise NotFound before a view imports code that only a node needs."""
    config = call().server.config
    if not config.is_cluster:
        raise NotFound("This server is not a node of a cluster: cluster.peers is empty.")
    if needs_raft and not config.manages_rqlite:
        raise NotFound("This cluster keeps its metadata in a database server, so its nodes do not run Raft.")
    return config
