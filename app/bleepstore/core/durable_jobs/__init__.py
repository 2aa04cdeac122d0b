"""Runs the jobs that an operator starts and that survive restarts, such as an origin's scans and a bucket's rewind.

`runner.py` decides which process works on a job, and when. `rounds.py` stops a process that has lost its turn.
"""
