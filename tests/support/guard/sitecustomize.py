"""Blocks test processes from contacting an instance metadata service or a real cloud service for credentials.

Python loads this module at startup if this directory is on its path (see tests/support/servers.py), and the tests
import it. It is a second line of defence: the variables in tests/support/nowhere.py normally redirect the vendors'
libraries first.

In the servers and commands that tests start, this module also installs long_timeouts.py and, on request,
no_safety_net.py.
"""

import ipaddress
import os
import sys

NAMES = frozenset({"metadata", "metadata.google.internal", "instance-data", "instance-data.ec2.internal"})
NETWORKS = tuple(ipaddress.ip_network(each) for each in ("169.254.0.0/16", "fd00:ec2::/32", "fe80::/10"))
CLOUDS = (".googleapis.com", ".amazonaws.com", ".windows.net", ".microsoftonline.com")
OTHERS = frozenset({"168.63.129.16", "100.100.100.200"})  # the metadata services of Azure and Alibaba Cloud


def gives_identities(host: object) -> bool:
    text = host.decode("latin-1") if isinstance(host, bytes) else host
    if not isinstance(text, str):
        return False
    name = text.rstrip(".").lower()
    if name in NAMES or name.endswith(CLOUDS) or text in OTHERS:
        return True
    try:
        address = ipaddress.ip_address(text.partition("%")[0])
    except ValueError:
        return False
    address = getattr(address, "ipv4_mapped", None) or address
    return any(address in network for network in NETWORKS)


def _refuse(event: str, args: tuple[object, ...]) -> None:
    if event == "socket.connect":
        address = args[1]
        host = address[0] if isinstance(address, tuple) and address else None
    elif event == "socket.getaddrinfo":
        host = args[0]
    else:
        return
    if gives_identities(host):
        raise PermissionError(f"a test may not ask {host!r} for an identity")


sys.addaudithook(_refuse)

if __name__ == "sitecustomize" and "TEST_REAL_TIMEOUTS" in os.environ:
    import long_timeouts

    long_timeouts.install()

if __name__ == "sitecustomize" and "TEST_NO_SAFETY_NET" in os.environ:
    import no_safety_net

    no_safety_net.install()
