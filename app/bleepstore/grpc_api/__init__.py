"""The gRPC API: a process that translates each call into an S3 request for a worker. Needs the extra "grpc".

The process has no access to the store and holds no credentials of its own. server/grpc_process.py starts it.

* `__main__` and `settings`: the process, and what the master tells it.
* `service`, `call` and `errors`: the limits of a call, its caller, and its status.
* `buckets`, `objects`, `upload` and `batch`: the methods. `fields` converts what they have in common.
* `relay`: the connection to a worker.
* `health`: the standard health service.

Source: docs/connect/grpc.md; specs/decisions/0062-grpc-is-relayed-to-the-workers.md.
"""
