"""An extension that puts the store into the states that a file names.

Other tests reach each state by its real cause. No real store could be in all of them, one after another.
"""

import os
from functools import partial
from pathlib import Path

from bleepstore.core.mode import STATES

VARIABLE = "TEST_FORCED_STATES"


def is_forced(state):
    return state.name in Path(os.environ[VARIABLE]).read_text().splitlines()


def init_app(app):
    for state in STATES:
        app.lifecycle.store.mode.watch(state, partial(is_forced, state))
