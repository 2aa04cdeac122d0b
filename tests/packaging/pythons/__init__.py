"""The wheel on other builds of Python, and on an imitation of macOS."""
