"""Copies a running S3 service, or MinIO's drives, into a running BleepStore, for `bleepstore migrate` (docs/start/migration.md).

Versions travel as replicas (specs/replicas.md), and everything else as a declared state. See specs/decisions/0065.
In this package, *here* means the destination, and a *run* is one execution of the command.

* `run` is the entry point, and `report` collects the results. Nothing in this package prints or prompts.
* `service` reaches the two ends, `identity` recognises them, and `journal` records what earlier runs have copied.
* `listing` and `inventory` find the `versions`, and `comparison` decides what to do with each.
  `further_keys` reads the keys that the operator adds to the listings.
* `scheduler` and `objects` do that, with `transfer` for new versions and `update` for changed ones.
* `minio.volume` makes the drives of a stopped MinIO look like a service.
* `settings` merges the buckets' settings, and the identities that `minio.iam` reads, through the administration API.
  `minio.policies` rewrites what MinIO and AWS read differently.
"""
