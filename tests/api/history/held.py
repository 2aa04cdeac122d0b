"""Runs a server whose jobs take two rows at a time, and wait after their first writes while a file exists."""

import os
import sys
from pathlib import Path

VARIABLE = "TEST_HOLD_FOLDER"  # the file there has the name of the job's bucket


def main():
    from bleepstore import cli, runtime
    from bleepstore.core.durable_jobs import runner
    from bleepstore.history import batches, rounds

    def step(self, real=rounds.HistoryRound.step):
        job = self.job
        while job.state == "writing" and job.progress.after and Path(os.environ[VARIABLE], job.order.bucket).exists():
            runtime.sleep(0.01)
        return real(self)

    rounds.HistoryRound.step, batches.PAGE_ROWS, runner.POLL_EVERY_S = step, 2, 0.02
    return cli.main(sys.argv[1:])


if __name__ == "__main__":
    sys.exit(main())
