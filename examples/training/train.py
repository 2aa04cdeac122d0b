"""Fit a line to the samples of prepare.py. If the job is stopped, the next run continues from its last checkpoint.

RANK and WORLD_SIZE select a shard, as under torchrun. The ranks exchange no gradients, so each has its own model.
"""

from __future__ import annotations

import argparse
import json
import os
from itertools import islice
from statistics import fmean

from botocore.exceptions import ClientError

from bucket import Bucket
from loader import Loader

CHECKPOINT_EVERY_STEPS = 20
LEARNING_RATE = 0.2


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bucket", default="training")
    parser.add_argument("--run", default="first", help="the name under which checkpoints are saved")
    parser.add_argument("--steps", type=int, default=100, help="the step at which to stop")
    parser.add_argument("--batch-size", type=int, default=64)
    options = parser.parse_args()
    rank, world_size = int(os.environ.get("RANK", "0")), int(os.environ.get("WORLD_SIZE", "1"))

    bucket = Bucket(options.bucket)
    try:
        keys = bucket.keys("samples/")
    except ClientError as error:
        raise SystemExit(f"{error}\nRun prepare.py first, with the same server and keys.") from None
    loader = Loader(bucket.read_batch, keys, options.batch_size, rank=rank, world_size=world_size)
    model = (0.0, 0.0)
    checkpoint_key = f"checkpoints/{options.run}/rank-{rank}.json"
    if saved := bucket.load(checkpoint_key):
        checkpoint = json.loads(saved)
        model = tuple(checkpoint["model"])
        loader.load_state_dict(checkpoint["loader"])
        print(f"resuming after step {loader.step}")

    for batch in islice(loader, max(0, options.steps - loader.step)):
        model = train_step(model, [json.loads(data) for _, data in batch])
        if loader.step % CHECKPOINT_EVERY_STEPS == 0 or loader.step == options.steps:
            # One object holds the model and the position, so that they always belong together.
            bucket.save(checkpoint_key, json.dumps({"model": model, "loader": loader.state_dict()}).encode())
            print(f"step {loader.step}: y = {model[0]:.2f}x + {model[1]:.2f}")


def train_step(model: tuple[float, float], points: list[list[float]]) -> tuple[float, float]:
    """Return the slope and the intercept after one step of gradient descent."""
    slope, intercept = model
    errors = [(x, slope * x + intercept - y) for x, y in points]
    return (
        slope - LEARNING_RATE * fmean(x * error for x, error in errors),
        intercept - LEARNING_RATE * fmean(error for _, error in errors),
    )


if __name__ == "__main__":
    main()
