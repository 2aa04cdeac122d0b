"""The image's `mc` (docs/mc.md), run as the script that the image has."""
