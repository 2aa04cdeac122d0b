"""Protection against wrong system clocks and against metadata that has reverted to an older state.

* The server keeps its own clock in the metadata, so that a wrong system clock cannot cause data to be deleted early.
* A progress counter in the metadata only ever increases, so a lower value reveals that the database was rolled back.
"""
