"""`mc admin info` and `mc admin service`."""

from __future__ import annotations

import os
import time

from bleepstore import runtime
from bleepstore.admin.minio.call import Call, NoSuchOperation, answer
from bleepstore.observe.metrics.process_collector import begun_s
from bleepstore.s3.request import S3Response
from bleepstore.version import __version__


def info(call: Call) -> S3Response:
    """Tell what the server holds. Like a MinIO on a single drive, it has neither pools nor erasure sets."""
    request = call.request
    usage = runtime.offload_scan(request.store.metadata.usage, 0)
    server = {
        "state": "online",
        "endpoint": request.headers.get("host") or "",
        "scheme": "https" if request.is_secure else "http",
        "uptime": int(time.time() - begun_s(os.getppid())),  # the master's, which is every worker's parent
        "version": f"BleepStore {__version__}",
    }
    return answer(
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
    """Raises: NoSuchOperation."""
    what = "stop" if call.get("action") == "stop" else "restart"
    raise NoSuchOperation(
        f"BleepStore does not {what} itself. Use what started it, such as `docker {what} NAME` or `systemctl {what} NAME`."
    )
