"""Writes a data set and a checkpoint with Mountpoint's client, reads them for three epochs, and deletes them."""

import os
import random

from s3torchconnectorclient._mountpoint_s3_client import MountpointS3Client

BUCKET = os.environ["BUCKET"]
EPOCHS = 3

client = MountpointS3Client(
    os.environ["AWS_REGION"], endpoint=os.environ["AWS_ENDPOINT_URL"], force_path_style=True, part_size=5 << 20
)
dice = random.Random(0)
checkpoint = dice.randbytes(17_000_001)
objects = {f"set/{number} é+.bin": dice.randbytes(number * 300) for number in range(200)} | {"checkpoint": checkpoint}

for key, content in objects.items():
    writer = client.put_object(BUCKET, key)
    writer.write(content)
    writer.close()

pages = client.list_objects(BUCKET, max_keys=30)
assert [each.key for page in pages for each in page.object_info] == sorted(objects)

for _ in range(EPOCHS):
    for key, content in objects.items():
        assert b"".join(client.get_object(BUCKET, key)) == content, key

start, end = 5_000_000, 11_000_000
assert b"".join(client.get_object(BUCKET, "checkpoint", start, end)) == checkpoint[start:end]

client.copy_object(BUCKET, "checkpoint", BUCKET, "copy")
assert client.head_object(BUCKET, "copy").size == len(checkpoint)

for key in [*objects, "copy"]:
    client.delete_object(BUCKET, key)
