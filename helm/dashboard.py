"""Generates the Grafana dashboard from the rows of panels in dashboard_rows.py.

Panel queries contain two placeholders. `SELECT` becomes the selector for the namespaces, jobs and instances chosen in
the dashboard's variables. `RATE` becomes the range of a rate, which Grafana adapts to the scrape interval.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

SCHEMA_VERSION = 39  # Grafana 11
DATASOURCE = {"type": "prometheus", "uid": "${datasource}"}
SELECTION = 'namespace=~"$namespace",job=~"$job",instance=~"$instance"'
WIDTH = 24  # of a dashboard, in Grafana's units


@dataclass(frozen=True)
class Query:
    """One query of a panel. `legend` names its lines by their labels, for example "{{operation}}"."""

    expr: str
    legend: str = ""

    @property
    def text(self) -> str:
        return self.expr.replace("SELECT", SELECTION).replace("RATE", "$__rate_interval")


@dataclass(frozen=True)
class Panel:
    """One panel. `kind` is Grafana's type: timeseries, stat, bargauge or heatmap.

    `steps` are thresholds: pairs of a value and the colour that applies from this value on.
    """

    title: str
    queries: tuple[Query, ...]
    unit: str = "short"
    kind: str = "timeseries"
    width: int = 8
    height: int = 8
    text: str = ""
    steps: tuple[tuple[float | None, str], ...] = ((None, "green"),)
    is_stacked: bool = False
    maximum: float | None = None
    options: dict[str, Any] = field(default_factory=dict)


@dataclass(frozen=True)
class Row:
    """A titled row of panels on one subject."""

    title: str
    panels: tuple[Panel, ...]


def dashboard(rows: tuple[Row, ...]) -> dict[str, Any]:
    return {
        "uid": "bleepstore",
        "title": "BleepStore",
        "description": "Availability, latency, errors, usage, capacity and bottlenecks of BleepStore servers.",
        "tags": ["bleepstore", "s3"],
        "schemaVersion": SCHEMA_VERSION,
        "version": 1,
        "editable": True,
        "graphTooltip": 1,
        "refresh": "30s",
        "time": {"from": "now-3h", "to": "now"},
        "timezone": "",
        "annotations": {"list": [_restarts()]},
        "templating": {"list": _variables()},
        "panels": list(_placed(rows)),
    }


def _variables() -> list[dict[str, Any]]:
    datasource = {
        "name": "datasource",
        "label": "Data source",
        "type": "datasource",
        "query": "prometheus",
        "refresh": 1,
    }
    return [
        datasource,
        _asked("namespace", "Namespace", "label_values(bleepstore_build_info, namespace)"),
        _asked("job", "Job", 'label_values(bleepstore_build_info{namespace=~"$namespace"}, job)'),
        _asked(
            "instance", "Server", 'label_values(bleepstore_build_info{namespace=~"$namespace",job=~"$job"}, instance)'
        ),
        _asked("bucket", "Bucket", f"label_values(bleepstore_bucket_bytes{{{SELECTION}}}, bucket)"),
    ]


def _asked(name: str, label: str, query: str) -> dict[str, Any]:
    return {
        "name": name,
        "label": label,
        "type": "query",
        "datasource": DATASOURCE,
        "definition": query,
        "query": {"query": query, "refId": name},
        "refresh": 2,
        "sort": 1,
        "multi": True,
        "includeAll": True,
        "allValue": ".*",
        "current": {"text": "All", "value": "$__all"},
    }


def _restarts() -> dict[str, Any]:
    """A server that restarts changes its start time, but a pod that replaces another begins a new series."""
    started = f"bleepstore_process_start_time_seconds{{{SELECTION}}}"
    earlier = f"last_over_time({started}[1h] offset $__rate_interval)"
    return {
        "name": "Server starts",
        "datasource": DATASOURCE,
        "enable": True,
        "iconColor": "orange",
        "expr": f"changes({started}[$__rate_interval]) > 0 or {started} unless {earlier}",
        "titleFormat": "{{instance}} started",
    }


def _placed(rows: tuple[Row, ...]) -> Iterator[dict[str, Any]]:
    """Yield the heading and panels of each row, placed from left to right and from top to bottom."""
    number, y = 1, 0
    for row in rows:
        place = {"x": 0, "y": y, "w": WIDTH, "h": 1}
        yield {"id": number, "type": "row", "title": row.title, "collapsed": False, "gridPos": place, "panels": []}
        number, y, x, tallest = number + 1, y + 1, 0, 0
        for panel in row.panels:
            if x + panel.width > WIDTH:
                x, y, tallest = 0, y + tallest, 0
            yield _panel(panel, number) | {"gridPos": {"x": x, "y": y, "w": panel.width, "h": panel.height}}
            number, x, tallest = number + 1, x + panel.width, max(tallest, panel.height)
        y += tallest


def _panel(panel: Panel, number: int) -> dict[str, Any]:
    return {
        "id": number,
        "type": panel.kind,
        "title": panel.title,
        "description": panel.text,
        "datasource": DATASOURCE,
        "targets": [_target(panel, index, query) for index, query in enumerate(panel.queries)],
        "fieldConfig": {"defaults": _defaults(panel), "overrides": []},
        "options": _options(panel) | panel.options,
    }


def _target(panel: Panel, index: int, query: Query) -> dict[str, Any]:
    is_now = panel.kind in ("stat", "bargauge")
    return {
        "refId": "ABCDEFGH"[index],
        "datasource": DATASOURCE,
        "editorMode": "code",
        "expr": query.text,
        "legendFormat": query.legend or "__auto",
        "format": "heatmap" if panel.kind == "heatmap" else "time_series",
        "instant": is_now,
        "range": not is_now,
    }


def _defaults(panel: Panel) -> dict[str, Any]:
    steps = [{"value": value, "color": colour} for value, colour in panel.steps]
    defaults: dict[str, Any] = {
        "unit": panel.unit,
        "color": {"mode": "palette-classic" if panel.kind == "timeseries" else "thresholds"},
        "thresholds": {"mode": "absolute", "steps": steps},
    }
    if panel.maximum is not None:
        defaults |= {"min": 0, "max": panel.maximum}
    if panel.kind == "timeseries":
        stacking = {"mode": "normal" if panel.is_stacked else "none", "group": "A"}
        fill = 30 if panel.is_stacked else 8
        defaults["custom"] = {"fillOpacity": fill, "stacking": stacking, "showPoints": "never", "spanNulls": False}
        if panel.unit != "s":
            defaults["min"] = 0
    return defaults


def _options(panel: Panel) -> dict[str, Any]:
    last = {"calcs": ["lastNotNull"], "fields": "", "values": False}
    if panel.kind == "stat":
        return {"reduceOptions": last, "colorMode": "value", "graphMode": "none", "textMode": "auto"}
    if panel.kind == "bargauge":
        return {"reduceOptions": last, "orientation": "horizontal", "displayMode": "basic"}
    if panel.kind == "heatmap":
        return {"calculate": False, "yAxis": {"unit": panel.unit}, "color": {"mode": "scheme", "scheme": "Blues"}}
    legend = {"displayMode": "table", "placement": "bottom", "calcs": ["mean", "max"], "showLegend": True}
    return {"legend": legend, "tooltip": {"mode": "multi", "sort": "desc"}}
