"""Generates the manual's reference from the code, and builds the manual as a site (decision 0095).

reference.py   the generated files, from commands.py and settings.py; these modules need no Sphinx
sources.py     the pages of the site and its navigation
build.py       runs Sphinx, with the changes in extension.py and static/
"""

from pathlib import Path

ROOT = Path(__file__).parents[2]
