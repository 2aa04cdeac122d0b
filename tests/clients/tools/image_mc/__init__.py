"""The image's `mc` (docs/reference/mc.md), run as the script that the image has."""
