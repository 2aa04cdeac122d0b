"""Keeps tests from asking the machine that they run on for an identity.

Where the vendors' libraries find no credentials they ask a metadata service, which has a fixed address outside of this
machine. These variables lead them to a port that is ours and on which nobody listens. A test of such a service starts its
own on 127.0.0.1 and sets the variable itself.
"""

from __future__ import annotations

import socket

_held = socket.socket()
_held.bind(("127.0.0.1", 0))
ADDRESS = f"127.0.0.1:{_held.getsockname()[1]}"
_held.detach()  # it stays bound as long as the process lives, and never listens

NO_IDENTITY = {
    "AWS_EC2_METADATA_SERVICE_ENDPOINT": f"http://{ADDRESS}",
    "AZURE_POD_IDENTITY_AUTHORITY_HOST": f"http://{ADDRESS}",
    "GCE_METADATA_HOST": ADDRESS,
    "GCE_METADATA_IP": ADDRESS,
    "NO_GCE_CHECK": "true",
}

# Google's library looks up regions by itself, at a fixed address too: with a service account, beside the first request.
NO_WAY_OUT = {"https_proxy": f"http://{ADDRESS}", "no_proxy": "127.0.0.1,localhost,::1"}
