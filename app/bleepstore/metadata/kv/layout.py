"""The row layout of the key-value engines, and the protocols for changes that involve several scopes.

Terms:

* A *scope* is a group of rows that one commit can change atomically (keyspace.py).
* A *content item* is the stored data that a row refers to: either one blob, or all the parts of one upload.
* The *sweep* is the garbage collector, and a *garbage item* is an entry in its queue.
* A content item is *condemned* once the sweep has marked it for deletion.
* A bucket's *outbox* is a queue of changes that are waiting to be moved to the log of the change feed.

The table below lists each scope, with its row keys on the left and their values on the right.

In a row key, `<key>` is an escaped object key. Numbers are 8 bytes, big-endian, and `~n` is 2^64 - 1 - n.

Most values are JSON (rows.py), and some are empty. These values are stored unencoded: inline bytes, system properties,
and the object key or id that an index row points to.

    "catalogue"                         one scope
      n <name>                          bucket name -> id, owner, region, creation time
      i                                 the next bucket id
      s <id>                            present while this bucket's scope may contain rows
      f                                 change feed consumers and their positions; the log's first and last number
      k <id>                            the number of the last change moved from this bucket's outbox to the log
      a <id>                            present while this bucket is active: its outbox may have changes
      l <number>                        one change in the log
      e <name>                          a lease
      y                                 the backend names that blob references may begin with
      o <name>                          a system property (`MetadataStore.note`)

    "b" <bucket id>                     one scope per bucket; outlives the bucket until its garbage is gone
      B                                 the bucket's record: its configuration and flags (BucketRow)
      B <number>                        a guard, checked in place of B during a commit (engines/dynamodb_guards.py only)
      N                                 the next unreserved sequence number
      c <key>                           the current version, if it is an object; listings read these
      m <key>                           the current version, if it is a delete marker
      v <key> <~sequence>               every version, newest first within a key
      i <key> <version id>              the version's sequence
      q <sequence>                      the version's key
      d <sequence>                      the version's inline bytes
      u <upload id>                     an upload; while it is open, with the size of its parts
      w <key> <created> <upload id>     open uploads in listing order
      t <created> <upload id>           open uploads by age
      p <upload id> <number>            a part
      h <content>                       a content item's reference count in this bucket, and deletion state (RefCount)
      g <garbage id>                    a garbage item
      a <created> <garbage id>          garbage by age
      x <garbage id> <blob>             a blob in the batch now being deleted, if a garbage item has several blobs
      r <due> <key>                     a scheduled recheck for lifecycle rules
      j <sequence>                      a version's annotation count; if the annotations have outlived the version,
                                        also the time at which this was noticed
      n <sequence> <name>               an annotation, with the number of its payload
      y <payload number> <chunk>        an annotation's payload, in chunks that each fit into a value
      k <hour> <token>                  a client's idempotency token for a rename, with the result
      U <user id> <shard>               a user's usage counters for this bucket: bytes, objects and versions
                                        (an empty user id stands for the whole bucket)
      C <user id>                       a quota claim: the most that this user may store here (quotas.py);
                                        a new part rewrites it, and the row of the empty user id, as a guard
      L                                 the number and time of the last change in the outbox
      o <number>                        one change in the outbox
      A                                 present only while the catalogue lists this bucket as active

    "identities"                        one scope
      <kind> : <name>                   a user, a group, a role, a policy or an access key
      #                                 a change counter, if several processes share the keyspace

    "quotas"                            one scope
      l <user id>                       a user's limits
      w <user id> <bucket id>           present if the user may have written to this bucket

    "c" <shard>                         the records of content items, spread over SHARDS scopes
      b <blob> | u <upload id>          the buckets that may refer to the content item, and whether it is condemned
      z <condemned> <content>           condemned content items by age

An object and its copies share one content item, even across buckets. Rows in many scopes may therefore refer to it, and
no single commit can see them all. This protocol makes deletion safe:

* Before a bucket refers to a content item, it **registers** by adding its id to the content item's record. A second
  commit, in the bucket's scope, then adds the reference and increments the bucket's reference count. If that commit
  never happens, the registration does no harm, because nothing has been counted.
* The commit that deletes a bucket's last reference to a content item leaves a count of 0 and a garbage item.
* The sweep **condemns** a content item before deleting it. From then on, no bucket can register. The steps are:
  1. Read the content item's record and keep the record's token, T, which changes with every write.
  2. Read the reference count in every registered bucket. If the content item is still in use, or has a newer garbage
     item, discard the current garbage item and stop.
  3. *Fence* each reference count: set a flag that makes the bucket reject new references.
  4. Mark the record as condemned, provided that its token is still T. This proves that no other bucket has registered.
* An interrupted sweep leaves its fences and its garbage item, and the next sweep continues from there. If the content
  item turns out to be in use, the sweep rewrites the record before it lifts the fences. The token is then no longer T,
  so a concurrent sweep that relies on those fences cannot condemn the content item.
* The fences and the record remain after the blob is deleted, until `expire_condemned` removes them.

Other decisions that depend on a range of keys or on several scopes:

* *Is the bucket empty?* Every commit in a bucket's scope checks the bucket's record. DeleteBucket sets a flag in that
  record (`BucketRow.is_fenced`), scans for a version, and deletes the bucket only if the flag is still set. A writer
  that finds the flag clears it in its own commit, so DeleteBucket has to start again.
* *Who owns a bucket name?* CreateBucket writes the bucket's scope first and its name last. A name that still points to
  a deleted bucket counts as free.
* *Are an upload's parts final?* Each new part increments the revision in the upload's row. CompleteMultipartUpload
  commits only if that row is unchanged.
* *Sequence numbers* are reserved in blocks. A new version takes a number above that of the key's newest version, and
  its commit checks that no newer version has appeared. The versions of a key are therefore in commit order, even though
  the blocks of different processes interleave.
* *The change feed.* While there are consumers, `feeds` is set in every bucket's record, and each commit adds a change
  to its bucket's outbox. This serialises the commits of a bucket. Reading the feed moves changes from the outboxes to
  the log, and the same commit records the position reached in each outbox. The order is exact within a bucket. Across
  buckets, changes that are moved together are ordered by timestamp.
* *Which outboxes have changes?* A writer that does not find the row A first lists the bucket as active in the
  catalogue, and then writes A with its change. To deactivate a bucket, a reader of the feed reads that entry, deletes A
  and rewrites L in a commit that proves the outbox empty, and deletes the entry if it is unchanged. A concurrent writer
  has either read L before that commit and must start again, or rewrites the entry after it. Early releases did not
  activate buckets, so each process checks all outboxes once.
"""

from __future__ import annotations

import hashlib

SHARDS = 16
# A sequence number or garbage id has a counter in this many low bits, and the bucket's id in the bits above.
SEQUENCE_BITS = 40
NUMBER_MAX = (1 << 64) - 1
PART_NUMBER_MAX = 10_000

CATALOGUE = b"catalogue"
IDENTITIES = b"identities"
CHANGES = b"#"
QUOTAS = b"quotas"
LIMITS, WRITES = b"l", b"w"
NEXT_ID, FEED, NAME, SCOPE, CURSOR, LOG, LEASE = b"i", b"f", b"n", b"s", b"k", b"l", b"e"
BACKENDS = b"y"
ACTIVE, ANNOUNCED = b"a", b"A"
NOTE = b"o"
BUCKET, NEXT_SEQUENCE, OUTBOX_HEAD, OUTBOX = b"B", b"N", b"L", b"o"
CURRENT, MARKER, VERSION, BY_ID, BY_SEQUENCE, INLINE = b"c", b"m", b"v", b"i", b"q", b"d"
UPLOAD, OPEN_BY_KEY, OPEN_BY_AGE, PART = b"u", b"w", b"t", b"p"
REF_COUNT, GARBAGE, GARBAGE_BY_AGE, SLICE = b"h", b"g", b"a", b"x"
REMINDER = b"r"
USED, CLAIM = b"U", b"C"
TOKEN = b"k"
ANNOTATED, ANNOTATION, PAYLOAD = b"j", b"n", b"y"
CONDEMNED = b"z"

# Within a row key, an object key or upload id is escaped: 00 becomes 00 FF, and 00 01 terminates the string. Escaping
# preserves the sort order. It also preserves prefixes, as long as the terminator is left off.
_END = b"\x00\x01"


def text(value: str) -> bytes:
    """Escape a string for use in a row key. The terminator is not appended.

    Without the terminator, the result is a key prefix that matches every string that begins with `value`.
    """
    return value.encode().replace(b"\x00", b"\x00\xff")


def ended(value: str) -> bytes:
    """Encode a string as a component of a row key: escape it, and append the terminator that marks its end."""
    return text(value) + _END


def split_text(data: bytes) -> tuple[str, bytes]:
    """Decode the escaped, terminated string at the start of `data`. Return it and the remaining bytes."""
    end = data.index(_END)  # within a string, 00 is always followed by FF
    return data[:end].replace(b"\x00\xff", b"\x00").decode(), data[end + len(_END) :]


def number(value: int) -> bytes:
    return value.to_bytes(8, "big")


def number_in(row_key: bytes) -> int:
    """Return the number in a row key that consists of a tag and a number."""
    return int.from_bytes(row_key[1:], "big")


def newest_first(sequence: int) -> bytes:
    return number(NUMBER_MAX - sequence)


def prefix_end(start: bytes) -> bytes:
    """Return the smallest key that sorts after every key with the prefix `start`.

    Such a key always exists, because row keys begin with a letter and so never consist only of FF bytes.
    """
    end = start.rstrip(b"\xff")
    return end[:-1] + bytes([end[-1] + 1])


def bucket_scope(bucket_id: int) -> bytes:
    return b"b" + number(bucket_id)


def bucket_of(sequence: int) -> int:
    """Extract the bucket id from the high bits of a version's sequence number.

    This also works for the id of a garbage collection entry.
    """
    return sequence >> SEQUENCE_BITS


def content_scope(content: bytes) -> bytes:
    return b"c" + bytes([hashlib.blake2b(content, digest_size=1).digest()[0] % SHARDS])


def content_scopes() -> list[bytes]:
    return [b"c" + bytes([shard]) for shard in range(SHARDS)]


def blob_content(ref: str) -> bytes:
    return b"b" + ref.encode()


def upload_content(upload_id: str) -> bytes:
    return b"u" + upload_id.encode()


def open_upload(key: str, created_ms: int, upload_id: str) -> tuple[bytes, bytes]:
    """Return the row keys of an open upload's two index entries: one ordered by object key, and one by age."""
    tail = number(created_ms) + upload_id.encode()
    return OPEN_BY_KEY + ended(key) + tail, OPEN_BY_AGE + tail


def part(upload_id: str, part_number: int) -> bytes:
    return PART + ended(upload_id) + number(part_number)


def parts_between(upload_id: str, first: int, last: int) -> tuple[bytes, bytes]:
    """Return the key range [start, end) of the parts numbered `first` to `last`, inclusive."""
    return part(upload_id, max(first, 0)), part(upload_id, max(last, -1) + 1)


def reminder(due_ms: int, key: str) -> bytes:
    return REMINDER + number(due_ms) + key.encode()
