"""Tells lifecycle rules where tables are, in any process and whether or not it has served the catalogue."""

from __future__ import annotations

from bleepstore.core.feature import Feature, Parts
from bleepstore.core.lifecycle.spared import TableLocations
from bleepstore.iceberg.locations import Locations


class Tables(Feature):
    def build(self, parts: Parts) -> None:
        parts.features.provide(parts.features[Locations], TableLocations)
