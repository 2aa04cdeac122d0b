"""Upload a synthetic data set: points near the line y = 3x + 2, each in its own object."""

from __future__ import annotations

import argparse
import contextlib
import io
import json
import random
import tarfile

from bucket import Bucket

SAMPLES_PER_UPLOAD = 1_000


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bucket", default="training")
    parser.add_argument("--samples", type=int, default=2_000)
    options = parser.parse_args()
    s3 = Bucket(options.bucket).s3
    with contextlib.suppress(s3.exceptions.BucketAlreadyOwnedByYou):
        s3.create_bucket(Bucket=options.bucket)
    for start in range(0, options.samples, SAMPLES_PER_UPLOAD):
        archive = pack(range(start, min(start + SAMPLES_PER_UPLOAD, options.samples)))
        # The server stores each file of the archive as an object below samples/.
        s3.put_object(
            Bucket=options.bucket, Key="samples/all.tar", Body=archive, Metadata={"snowball-auto-extract": "true"}
        )
    print(f"uploaded {options.samples} samples")


def pack(numbers: range) -> bytes:
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        for number in numbers:
            rng = random.Random(number)
            x = rng.uniform(-1, 1)
            sample = json.dumps([x, 3 * x + 2 + rng.gauss(0, 0.1)]).encode()
            file = tarfile.TarInfo(f"{number:08d}.json")
            file.size = len(sample)
            archive.addfile(file, io.BytesIO(sample))
    return packed.getvalue()


if __name__ == "__main__":
    main()
