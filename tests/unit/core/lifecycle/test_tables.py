"""Lifecycle rules spare Iceberg's pointers, and the locations that the catalogue has chosen."""

from __future__ import annotations

from dataclasses import replace

from bleepstore.core.lifecycle.preview import next_actions
from bleepstore.core.lifecycle.spared import TableLocations
from bleepstore.core.objects.versions import put_tags
from bleepstore.domain.config.lifecycle import Configuration, Filter
from bleepstore.iceberg.locations import Locations
from bleepstore.iceberg.pointers import TABLE, Pointer
from tests.unit.core.lifecycle.rules import DAY_S, expire, keys, remove, rows, rules, run, world
from tests.unit.core.world import BUCKET, World

__all__ = ["world"]  # a fixture

HEX = "0123456789ab"


def table(world: World, name: str, location: str, *, is_managed: bool = True) -> list[str]:
    """Store a pointer and two files, and return their keys."""
    world.store.features.provide(Locations(), TableLocations)
    found = [f".iceberg/{name}", f"{location}/data/a.parquet", f"{location}/metadata/0.metadata.json"]
    pointer = Pointer(f"s3://{BUCKET}/{found[2]}", 0, f"s3://{BUCKET}/{location}", BUCKET, is_managed, TABLE)
    for key in found:
        world.put_inline(key, pointer.encode())
    return found


def after_days(world: World, days: int) -> list[str]:
    world.later(days * DAY_S)
    run(world)
    return keys(world)


def test_only_pointers_and_the_locations_that_the_catalogue_chose_are_spared(world: World) -> None:
    kept = table(world, "sales/renamed", f"sales/orders-{HEX}") + table(world, f"a-{HEX}/b/t", f"a-{HEX}/b/t-{HEX}")
    kept.append(table(world, "sales/placed", f"sales/placed-{HEX}", is_managed=False)[0])
    kept.append(table(world, "sales/forged", f"uploads/u-{HEX}")[0])
    kept.append(table(world, "sales/wide", "sales")[0])
    world.put_inline(f"sales/orders-{HEX}.csv", b"beside")
    rules(world, expire())
    doomed = [each.name for each in next_actions(world.store, BUCKET, Configuration((expire(),))) if each]
    assert doomed == sorted(set(keys(world)) - set(kept))
    assert after_days(world, 2) == sorted(kept)


def test_the_files_of_a_table_expire_once_it_is_dropped(world: World) -> None:
    kept, dropped = (table(world, f"sales/{name}", f"sales/{name}-{HEX}") for name in "ab")
    rules(world, expire())
    for _ in range(3):
        assert after_days(world, 2) == sorted(kept + dropped)
    remove(world, dropped[0])
    assert after_days(world, 2) == kept


def test_a_rule_for_a_tag_still_expires_files_but_no_pointer(world: World) -> None:
    pointer, data, metadata = table(world, "sales/orders", f"sales/orders-{HEX}")
    for row in rows(world):
        if row.key != metadata:
            put_tags(world.store, row, (("unused", "yes"),))
    rules(world, expire(), replace(expire(), id="tagged", filter=Filter(tags=(("unused", "yes"),))))
    assert data in keys(world)
    assert after_days(world, 2) == [pointer, metadata]


def test_a_damaged_pointer_still_protects_the_folders_of_its_name(world: World) -> None:
    kept = table(world, "sales/orders", f"sales/orders-{HEX}")
    world.put_inline(kept[0], b"{")
    rules(world, expire())
    assert after_days(world, 2) == kept


def test_a_bucket_without_a_catalogue_never_needs_that_feature(world: World) -> None:
    world.put_inline(f"uploads/550e8400-e29b-41d4-a716-{HEX}/a.jpg", b"a")
    rules(world, expire())
    assert after_days(world, 2) == []
