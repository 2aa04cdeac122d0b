"""Copies the readable rows of a damaged database into a new one (specs/decisions/0017).

pages.py, records.py and btrees.py read the damaged file without SQLite. copy_rows.py fills the new database, and
describe.py and repair.py name what is lost and restore consistency. procedure.py runs them, and swaps the files.
"""
