"""The operations behind `mc admin info` and `mc admin service`."""

from __future__ import annotations

import logging
import time
from collections.abc import Mapping
from typing import Any, Final

from bleepstore import runtime
from bleepstore.admin.minio import space
from bleepstore.admin.minio.call import Call, NoSuchOperation, json_response
from bleepstore.cluster.status.reader import StatusReader
from bleepstore.core.buckets.usage import read_usage
from bleepstore.domain.names import shown
from bleepstore.events.notifications import targets
from bleepstore.observe.metrics.process_collector import server_start_s
from bleepstore.s3.request import S3Response
from bleepstore.storage.erasure.code import COPY, Code
from bleepstore.version import __version__

_IN_POOL: Final[dict[str, Any]] = {"poolNumber": 1, "poolNumbers": [1]}

_log = logging.getLogger("bleepstore.admin")


def info(call: Call) -> S3Response:
    """Report the state and usage of the server, or of all nodes and disks if it has the `erasure` backend."""
    request, store = call.request, call.request.store
    read_status = store.features.get(StatusReader)
    status = None if read_status is None else read_status()
    server = {
        "state": "online",
        "endpoint": request.headers.get("host") or "",
        "scheme": "https" if request.is_secure else "http",
        "uptime": int(time.time() - server_start_s()),
        "version": f"BleepStore {__version__}",
    }
    document: dict[str, Any] = {
        "mode": "online",
        "backend": {"backendType": "FS", "onlineDisks": 1, "offlineDisks": 0},
        "servers": [server],
    }
    if status is not None:
        document |= _of_pool(status, server)
    elif disks := runtime.offload_scan(store.features[space.OnlyDisk].as_pool):
        document["backend"] = space.backend(disks, COPY)
        document["servers"] = [server | _IN_POOL | {"drives": space.drives(disks, COPY)}]
    if status is None or status["storage"]["survey_sets_left"] is not None:  # otherwise the metadata does not answer
        usage = runtime.offload_scan(read_usage, store.metadata, 0)
        document |= {
            "buckets": {"count": usage.buckets},
            "objects": {"count": usage.objects},
            "versions": {"count": usage.versions},
            "usage": {"size": usage.size_bytes},
            "sqsARN": [each.arn(store.region) for each in targets.available(store)],
        }
    return json_response(document)


def service(call: Call) -> S3Response:
    """Confirm a restart without making one, and refuse every other action.

    Scripts restart MinIO to apply `mc admin config set`. Here, every change through this API is in force already.
    """
    action, is_dry = call.need("action"), call.get("dry-run") == "true"
    if action == "stop":
        raise NoSuchOperation(
            "BleepStore does not stop itself. Use what started it, such as `docker stop NAME` or `systemctl stop NAME`."
        )
    if action != "restart":
        raise NoSuchOperation(f"BleepStore does not have the service action {shown(action)}.")
    call.permissions.require("admin:ServiceRestart")
    if not is_dry:
        advice = (
            "changes made with mc need no restart; to apply a changed configuration file, send SIGHUP, "
            "or stop and start the server if it refuses that signal"
        )
        _log.warning("admin.restart_skipped", extra={"by": call.by.name, "advice": advice})
    return json_response({"action": action, "dryRun": is_dry, "results": [{"host": call.request.headers.get("host")}]})


def _of_pool(status: Mapping[str, Any], own: Mapping[str, Any]) -> dict[str, Any]:
    """Describe the nodes and disks as one pool. `own` describes the server that answers."""
    disks, nodes = status["storage"]["disks"], status["nodes"]
    code = Code(*map(int, status["storage"]["code"].split("+")))
    network = {node["address"]: "online" if node["state"] == "serving" else "offline" for node in nodes}

    def drives(node_id: str) -> list[dict[str, Any]]:
        return [drive for drive, disk in zip(space.drives(disks, code), disks, strict=True) if disk["node"] == node_id]

    servers = [
        {
            "state": network[node["address"]],
            "endpoint": node["address"],
            "version": f"BleepStore {node['release']}" if node["release"] else "",
            "uptime": node["uptime_s"] or 0,
            "network": network,
            "drives": drives(node["id"]),
        }
        for node in nodes
    ] or [{**own, "drives": drives("")}]
    return {
        "mode": "offline" if status["health"] == "unavailable" else "online",
        "deploymentID": status["storage"]["pool"],
        "backend": space.backend(disks, code),
        "servers": [each | _IN_POOL for each in servers],
    }
