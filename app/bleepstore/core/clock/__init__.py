"""Protection against wrong system clocks and against metadata that has reverted to an older state.

* The server tracks the time itself and stores it in the metadata, so that a wrong system clock cannot cause data to be
  deleted early.
* The metadata holds a counter that only ever increases (ticks.py). If the counter is lower than before, the database
  was rolled back.
"""
