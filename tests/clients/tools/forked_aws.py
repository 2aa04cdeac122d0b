"""Imports the AWS CLI once and forks a process for each command. It runs under the CLI's own Python.

This cuts the time for a command to a third. Each command is one JSON line on standard input, with the arguments, the
environment, the working directory and the files for the standard streams. The reply is a line with the exit code.
"""

import gc
import json
import os
import sys
import traceback
from typing import Any

import awscli.clidriver
import awscli.customizations.s3.s3

IMPORTED = {"AWS_DATA_PATH"}  # variables that importing the CLI sets


def run(command: dict[str, Any]) -> None:
    """Run the command in the child process. This function does not return."""
    code = 255
    try:
        for name in os.environ.keys() - IMPORTED:
            del os.environ[name]
        os.environ.update(command["environ"])
        os.chdir(command["cwd"])
        for number, (path, flags) in enumerate(
            [(command["stdin"], os.O_RDONLY), (command["stdout"], os.O_WRONLY), (command["stderr"], os.O_WRONLY)]
        ):
            os.dup2(os.open(path, flags), number)
        sys.argv = ["aws", *command["arguments"]]
        code = awscli.clidriver.main()
    except SystemExit as end:
        code = end.code
    except BaseException:
        traceback.print_exc()
    finally:
        sys.stdout.flush()
        sys.stderr.flush()
        os._exit(code or 0)


gc.disable()  # a collection in a child would copy most of the parent's memory
for line in sys.stdin:
    child = os.fork()
    if not child:
        run(json.loads(line))
    print(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]), flush=True)
