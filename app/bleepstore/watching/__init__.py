"""Shows the running and the finished requests of all workers and nodes: `admin top`, `admin trace`, `mc admin trace`.

    watcher ── any worker ─┬─ its node's workers                   a Unix socket each (sockets.py)
               (asking.py) └─ other supervisors ── their workers   the route node.requests

A watcher polls. No process but the one that has served a request keeps anything about it (answering.py), so any worker
can take the next poll. See decision 0109.
"""
