"""The image's `mc`, which runs set-up scripts and health checks written for MinIO's client (docs/reference/mc.md).

It is an ordinary S3 client: it uses an alias's keys, and opens no store. See specs/decisions/0086.

* `commands` is the entry point, and `call` reads the command line and prints results.
* `aliases` stores the aliases, and `remote` sends requests to their servers.
* `health`, `buckets`, `objects`, `upload` and `users` have the commands.
"""
