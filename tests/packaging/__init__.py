"""What a release ships: the wheel, the image, the Helm chart and the manual's site."""
