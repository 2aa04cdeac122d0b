"""The operations behind `mc admin info` and `mc admin service`."""

from __future__ import annotations

import os
import time

from bleepstore import runtime
from bleepstore.admin.minio.call import Call, NoSuchOperation, json_response
from bleepstore.observe.metrics.process_collector import start_time_s
from bleepstore.s3.request import S3Response
from bleepstore.version import __version__


def info(call: Call) -> S3Response:
    """Report the server's state and usage. Like a single-drive MinIO, it reports no pools or erasure sets."""
    request = call.request
    usage = runtime.offload_scan(request.store.metadata.usage, 0)
    server = {
        "state": "online",
        "endpoint": request.headers.get("host") or "",
        "scheme": "https" if request.is_secure else "http",
        # The uptime of the master process, which is this worker's parent.
        "uptime": int(time.time() - start_time_s(os.getppid())),
        "version": f"BleepStore {__version__}",
    }
    return json_response(
        {
            "mode": "online",
            "buckets": {"count": usage.buckets},
            "objects": {"count": usage.objects},
            "versions": {"count": usage.versions},
            "usage": {"size": usage.size_bytes},
            "backend": {"backendType": "FS", "onlineDisks": 1, "offlineDisks": 0},
            "servers": [server],
        }
    )


def refuse_service(call: Call) -> S3Response:
    """Raise NoSuchOperation, because the server does not stop or restart itself."""
    what = "stop" if call.get("action") == "stop" else "restart"
    raise NoSuchOperation(
        f"BleepStore does not {what} itself. Use what started it, "
        f"such as `docker {what} NAME` or `systemctl {what} NAME`."
    )
