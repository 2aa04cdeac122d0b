"""Keeps tests from requesting cloud credentials from the machine that they run on.

When the cloud vendors' libraries find no credentials, they query a metadata service at a fixed address outside this
machine. These variables redirect them to a local port that this process holds and on which nothing listens. A test of
such a service starts its own on 127.0.0.1 and sets the variable itself.
"""

from __future__ import annotations

import socket

_held = socket.socket()
_held.bind(("127.0.0.1", 0))
ADDRESS = f"127.0.0.1:{_held.getsockname()[1]}"
_held.detach()  # the socket stays bound until the process exits, and never listens

NO_IDENTITY = {
    "AWS_EC2_METADATA_SERVICE_ENDPOINT": f"http://{ADDRESS}",
    "AZURE_POD_IDENTITY_AUTHORITY_HOST": f"http://{ADDRESS}",
    "GCE_METADATA_HOST": ADDRESS,
    "GCE_METADATA_IP": ADDRESS,
    "NO_GCE_CHECK": "true",
}

# With a service account, Google's library also looks up regions at a fixed address, alongside the first request.
NO_WAY_OUT = {"https_proxy": f"http://{ADDRESS}", "no_proxy": "127.0.0.1,localhost,::1"}
