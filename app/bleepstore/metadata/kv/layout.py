"""The rows of a key-value engine: scopes, keys, and the protocols between scopes.

In this table, `key` is an object key, escaped. Numbers are 8 bytes, big-endian; `~n` is 2^64 - 1 - n. Most values are
JSON (rows.py). Inline bytes, notes, and the keys and ids in indexes are stored as they are; some values are empty.

    "catalogue"                         one scope
      n <name>                          a bucket's name -> its id, owner, region, creation
      i                                 the next bucket id
      s <id>                            this bucket's scope may hold something
      f                                 consumers of the change feed with their marks; the log's first and last number
      k <id>                            the number of the last change from this bucket's outbox that is in the log
      l <number>                        the log: one change
      e <name>                          a lease
      y                                 names of back ends that references begin with
      o <name>                          a note: a text that the store keeps about itself
    "b" <bucket id>                     one scope per bucket; outlives the bucket until its garbage is gone
      B                                 the bucket with its documents, and its flags (BucketRow)
      B <number>                        a guard, which commits check in place of B; DynamoDB only (metadata/engines/dynamodb_guards.py)
      N                                 the next sequence that is not reserved
      c <key>                           the current version, if it is an object; listings read these
      m <key>                           the current version, if it is a delete marker
      v <key> <~sequence>               every version, newest first within a key
      i <key> <version id>              the version's sequence
      q <sequence>                      the version's key
      d <sequence>                      the version's inline bytes
      u <upload id>                     an upload
      w <key> <created> <upload id>     open uploads in the order of listings
      t <created> <upload id>           open uploads by age
      p <upload id> <number>            a part
      h <content>                       a hold: how many rows of this bucket refer to a content; its garbage; its fence
      g <garbage id>                    a piece of garbage
      a <created> <garbage id>          garbage by age
      x <garbage id> <blob>             a blob of the slice that is being deleted, for garbage with more than one blob
      r <due> <key>                     a reminder for lifecycle rules
      j <sequence>                      how many annotations a version has, and since when the version is gone
      n <sequence> <name>               an annotation, with the number of its payload
      y <payload number> <piece>        the payload of an annotation, in pieces that fit into values
      k <hour> <token>                  a client's token for a rename, with what was answered
      U <user id> <shard>               the bytes, objects and versions that a user has here; without an id, the bucket's
      C <user id>                       the most that a user with a quota may have here (quotas.py)
      L                                 the number and time of the last change in the outbox
      o <number>                        the outbox: one change
    "identities"                        one scope
      <kind> : <name>                   a user, a group, a role, a policy or an access key
      #                                 how many changes there were, where several processes share the keyspace
    "quotas"                            one scope
      l <user id>                       the limits of a user
      w <user id> <bucket id>           the user may have written to this bucket
    "c" <shard>                         contents, spread over SHARDS scopes
      b <blob> | u <upload id>          the buckets that may hold a content, and whether it is condemned
      z <condemned> <content>           condemned contents by age

A *content* is a blob, or the parts of an upload. Copies share contents, also between buckets. So rows in many scopes
may refer to one content, and no commit can see them all. Therefore:

* Before a bucket refers to a content, it **registers**: it adds its id to the content's record. This is refused if the
  content is condemned. Then comes the commit in the bucket's scope, which increases the hold. A bucket that registered
  but never committed does no harm, because it has no hold.
* When the last row of a bucket that refers to a content is deleted, the same commit leaves a hold of 0 and garbage.
* To **condemn** a content, the sweep reads its record (with token T) and the hold of every bucket named there. If a row
  refers to the content, or younger garbage waits for it, the sweep drops its own piece of garbage. Otherwise it
  *fences* each hold: from then on the bucket refuses the content. Finally it marks the record as condemned, provided
  that the record still has token T, which means that no further bucket has registered. A sweep that dies half-way
  leaves its fences and its garbage, and the next one continues. If a row turns up after all, the sweep rewrites the
  record before it lifts the fences, so that no other sweep can still use its T.
* The fences and the record stay after the blob is deleted, until `expire_condemned`.

Other decisions that depend on a range of keys, or on several scopes:

* *Is the bucket empty?* A deletion fences the bucket's record, whose token every commit in the scope checks. Then it
  looks for a version, and deletes the bucket only if the fence is still there. A writer that finds the fence lifts it
  in its own commit, and so the deletion's commit conflicts.
* *Who has the name?* The bucket's own scope is written first and the name last. The name of a deleted bucket is free.
* *Are the parts final?* Each new part increases the upload's revision, and Complete checks the token of the upload's
  row.
* *Sequences* are reserved in blocks. A new version takes a number above that of the key's newest version, and its
  commit checks that this one is still the newest. So the versions of a key are in the order of their commits, although
  the blocks of several processes interleave.
* *The change feed.* While there are consumers, `feeds` is set in every bucket's record, and each commit adds a change
  to its bucket's outbox. This serialises the commits of a bucket. Reading the feed moves changes from the outboxes to
  the log; the same commit notes how far each outbox was moved. The order is exact within a bucket. Across buckets,
  changes that are moved together are ordered by clock.
"""

from __future__ import annotations

import hashlib

SHARDS = 16
SEQUENCE_BITS = 40  # the low bits of a sequence or garbage id; the bits above them are the bucket's id
NUMBER_MAX = (1 << 64) - 1
PART_NUMBER_MAX = 10_000

CATALOGUE = b"catalogue"
IDENTITIES = b"identities"
CHANGES = b"#"
QUOTAS = b"quotas"
LIMITS, WRITES = b"l", b"w"
NEXT_ID, FEED, NAME, SCOPE, CURSOR, LOG, LEASE = b"i", b"f", b"n", b"s", b"k", b"l", b"e"
BACKENDS = b"y"
NOTE = b"o"
BUCKET, NEXT_SEQUENCE, OUTBOX_HEAD, OUTBOX = b"B", b"N", b"L", b"o"
CURRENT, MARKER, VERSION, BY_ID, BY_SEQUENCE, INLINE = b"c", b"m", b"v", b"i", b"q", b"d"
UPLOAD, OPEN_BY_KEY, OPEN_BY_AGE, PART = b"u", b"w", b"t", b"p"
HOLD, GARBAGE, GARBAGE_BY_AGE, SLICE = b"h", b"g", b"a", b"x"
REMINDER = b"r"
USED, CLAIM = b"U", b"C"
TOKEN = b"k"
ANNOTATED, ANNOTATION, PAYLOAD = b"j", b"n", b"y"
CONDEMNED = b"z"

# Inside a longer key, an object key or upload id is escaped: 00 becomes 00 FF, and 00 01 marks the end. So escaped
# texts sort as their bytes do. One text is a prefix of another exactly when its escaped form, without the end mark, is
# a prefix of the other's.
_END = b"\x00\x01"


def text(value: str) -> bytes:
    """Return the escaped text without its end mark: a prefix of every escaped text that begins with `value`."""
    return value.encode().replace(b"\x00", b"\x00\xff")


def ended(value: str) -> bytes:
    return text(value) + _END


def split_text(data: bytes) -> tuple[str, bytes]:
    """Undo `ended`. Return the text and the bytes after it."""
    end = data.index(_END)  # inside a text a 00 is always followed by FF
    return data[:end].replace(b"\x00\xff", b"\x00").decode(), data[end + len(_END) :]


def number(value: int) -> bytes:
    return value.to_bytes(8, "big")


def newest_first(sequence: int) -> bytes:
    return number(NUMBER_MAX - sequence)


def behind(start: bytes) -> bytes:
    """Return the first key after all that begin with `start`. There always is one, because keys begin with a letter."""
    end = start.rstrip(b"\xff")
    return end[:-1] + bytes([end[-1] + 1])


def bucket_scope(bucket_id: int) -> bytes:
    return b"b" + number(bucket_id)


def bucket_of(sequence: int) -> int:
    """Return the bucket id that a sequence or garbage id contains."""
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
    """Return the two index keys of an open upload: by object key, and by age."""
    tail = number(created_ms) + upload_id.encode()
    return OPEN_BY_KEY + ended(key) + tail, OPEN_BY_AGE + tail


def part(upload_id: str, part_number: int) -> bytes:
    return PART + ended(upload_id) + number(part_number)


def parts_between(upload_id: str, first: int, last: int) -> tuple[bytes, bytes]:
    """Return the keys between which the parts numbered `first` to `last` are; the second one is exclusive."""
    return part(upload_id, max(first, 0)), part(upload_id, max(last, -1) + 1)


def reminder(due_ms: int, key: str) -> bytes:
    return REMINDER + number(due_ms) + key.encode()
