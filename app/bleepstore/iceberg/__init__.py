"""Iceberg's REST catalogue. Its state is ordinary objects, which it reads and writes with the caller's own rights.

| Modules | Job |
|---|---|
| `wire`, `operations`, `call`, `errors` | The HTTP API |
| `memory` | What documents count against the memory for transfers |
| `tokens`, `credentials` | Bearer tokens, and S3 credentials for one table |
| `catalog`, `namespaces` | The operations, as sequences of S3 requests |
| `names`, `pointers`, `files`, `objects` | The objects and their keys |
| `tables`, `table_steps`, `views`, `schemas`, `commits`, `shapes` | Iceberg's metadata and the rules for changing it. They do no I/O |
| `locations`, `expiry`, `feature` | What a purge or a lifecycle rule would destroy, and what rules spare |
| `undrop` | Brings a dropped table back |
| `moves` | Who would keep access to a table that moves to another namespace |

See specs/iceberg.md.
"""
