"""`bleepstore migrate`: copies a running S3 service into a running BleepStore (docs/migration.md).

Versions travel as replicas (specs/replicas.md), and everything else as a declared state. See specs/decisions/0065.
In this package, *here* means the destination, and a *run* is one execution of the command.
"""
