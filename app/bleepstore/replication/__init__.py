"""Copies a bucket's versions to other buckets. See specs/replication.md.

* `config` stores the rules, and `targets` the remote buckets that an administrator has registered.
* `consumer` follows the change feed for one destination, and `scan` finds what the feed does not announce.
* `taken_over` tells a scan which replicas an earlier release has copied from MinIO's volume.
* `watcher` starts a scan when the destination may have lost replicas, and retries FAILED versions.
* `sender` decides what to send, with the help of `comparison`, and records the outcome with the version.
* `destination` is what a sender writes to: a bucket of this store (`local`), of another BleepStore (`remote`), or of any
  other service (`ordinary`). The package `s3_client` sends the requests.
* `unsent` tells another site which of its differences are changes that this site has yet to send.
* `status` reports a destination's lag, and its counters from core/replication_progress.py.
"""
