"""Format the results of `loadtests.compare` as text."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from loadtests.support import setups
from loadtests.support.cases import DEPLOYED, REDUNDANT, Kind
from loadtests.support.results import OTHERS_SHARE_MAX, Cell, Comparison, Spread

NAME_WIDTH = 14


def text(comparison: Comparison) -> str:
    """Return the whole report, for a terminal of 170 columns."""
    parts = [_conditions(comparison), *map("\n".join, _blocks(comparison)), memory(comparison), _legend(comparison)]
    return "\n\n".join(parts)


def markdown(comparisons: Sequence[Comparison]) -> str:
    """Return a table of each setup's figures, a table of the first server's ratios in all setups, and the warnings."""
    redundant = [each for each in comparisons if _is_redundant(each)]
    single = [each for each in comparisons if not _is_redundant(each)]
    tables = [_figures(each) for each in comparisons]
    if single and len(single[0].servers) > 1:
        tables.append(_ratios(single))
    if redundant and len(redundant[0].servers) > 1:
        tables.append(_pairs(redundant))
    remarks = [
        f"* {_title(each)}, `{cell.case}`, {cell.server}: {told}"
        for each in comparisons
        for cell in each.cells
        if (told := notes(each, cell))
    ]
    remarks += [
        f"* {_title(each)}: round trips of {trips}"
        for each in redundant
        if (trips := each.conditions.get("round trip"))
    ]
    return "\n\n".join([*map(table, tables), "\n".join(remarks)]).rstrip()


def ratio_text(spread: Spread | None) -> str:
    """Return a ratio as text: "3.97 (3.80 – 4.11)"."""
    return "–" if spread is None else f"{_ratio(spread.median)} ({_ratio(spread.least)} – {_ratio(spread.most)})"


def notes(comparison: Comparison, cell: Cell) -> str:
    """Return the warnings that apply to a cell's figures, such as errors or a busy machine."""
    others = cell.median("others_share")
    told = []
    if not cell.rounds or cell.errors:
        told.append(f"FAILED: {cell.first_error or 'not measured'}"[:160])
    if comparison.is_client_bound(cell):
        told.append("client-bound: CPU decides")
    if others is not None and others > OTHERS_SHARE_MAX:
        told.append(f"others took {others:.0%}")
    if any(each.ran_out for each in cell.rounds):
        told.append("all requests sent early")
    if closed := sum(each.closed for each in cell.rounds):
        told.append(f"closed {closed} connections in {sum(each.requests for each in cell.rounds)} operations")
    return "; ".join(told)


def number(value: float | None, digits: int = 0) -> str:
    return "–" if value is None else f"{value:,.{digits}f}"


def megabytes_per_s(cell: Cell) -> float | None:
    """Return a cell's median throughput in MB per second, or None if it transferred no object data."""
    rates = sorted(each.bytes_per_s / 1e6 for each in cell.rounds if each.bytes_per_s)
    return rates[len(rates) // 2] if rates else None


def _figures(comparison: Comparison) -> Iterator[list[str]]:
    names = [server.name for server in comparison.servers]
    figures = {"ops_per_s": "ops/s", "server_cpu_us": "CPU µs", "p99_ms": "p99 ms"}
    titles = DEPLOYED
    if _is_redundant(comparison):
        figures = {"ops_per_s": "ops/s", "server_cpu_us": "CPU µs", "written_kb": "KB written"}
        titles = {case: f"{case.partition('-')[0]} {title}" for title, pair in REDUNDANT.items() for case in pair}
    yield [_title(comparison), *(f"{name}, {unit}" for unit in figures.values() for name in names)]
    for case in comparison.cases():
        cells = [comparison.cell(case, name) for name in names]
        yield [titles.get(case, case), *(_figure(cell, figure) for figure in figures for cell in cells)]


def _figure(cell: Cell | None, figure: str) -> str:
    if cell is None or (figure == "server_cpu_us" and cell.case.endswith(Kind.BESIDE)):  # mostly the large transfers'
        return "–"
    value = cell.median(figure)
    rqlited = cell.median("rqlited_cpu_us") if figure == "server_cpu_us" else None
    part = f" (rqlited {number(rqlited)})" if rqlited else ""
    if figure == "written_kb" and (device_bytes := cell.median("device_bytes")) is not None:
        part = f" (device {number(device_bytes / 1e3)})"
    return "failed" if cell.errors else number(value, 1 if (value or 0) < 100 else 0) + part


def _title(comparison: Comparison) -> str:
    return setups.setup(comparison.setup).title


def _is_redundant(comparison: Comparison) -> bool:
    return setups.setup(comparison.setup).is_redundant


def _pairs(comparisons: Sequence[Comparison]) -> Iterator[list[str]]:
    """Yield the first server's median ratios, with a GET and a PUT in each cell."""
    yield [f"GET / PUT per second, × {comparisons[0].base}", *map(_title, comparisons)]
    for title, pair in REDUNDANT.items():
        cells = [[_our_ratio(each, case, "ops_per_s").partition(" ")[0] for case in pair] for each in comparisons]
        yield [title, *map(" / ".join, cells)]


def _ratios(comparisons: Sequence[Comparison]) -> Iterator[list[str]]:
    yield [f"Operations per second, × {comparisons[0].base}: median (range)", *map(_title, comparisons)]
    for case in dict.fromkeys(case for each in comparisons for case in each.cases()):
        rows = {"": "ops_per_s"}
        if case.endswith(Kind.BESIDE):
            rows |= {": p99, lower is better": "p99_ms", ": bytes per second of all clients": "bytes_per_s"}
        for suffix, figure in rows.items():
            yield [DEPLOYED.get(case, case) + suffix, *(_our_ratio(each, case, figure) for each in comparisons)]


def _our_ratio(comparison: Comparison, case: str, figure: str) -> str:
    ours, base = comparison.cell(case, comparison.servers[0].name), comparison.cell(case, comparison.base)
    if ours is None or base is None:
        return "–"
    return "failed" if ours.errors or base.errors else _of(comparison, ours, figure).replace(" – ", "–")


def table(rows: Iterator[list[str]]) -> str:
    header = next(rows)
    lines = [f"| {' | '.join(row)} |" for row in (header, *rows)]
    return "\n".join([lines[0], "|---|" + "---:|" * (len(header) - 1), *lines[1:]])


def _conditions(comparison: Comparison) -> str:
    width = max(map(len, comparison.conditions), default=0)
    lines = [f"{name:{width}}  {value}" for name, value in comparison.conditions.items()]
    for server in comparison.servers:
        processes = "" if server.processes is None else f", {server.processes} processes"
        lines.append(f"{server.name:{width}}  {server.description}{processes}")
    return "\n".join(lines)


def _blocks(comparison: Comparison) -> Iterator[list[str]]:
    """Yield the lines of the table's header, then the lines of each case."""
    base = f"× {comparison.base}"
    yield [
        f"{'':{NAME_WIDTH}}{'ops/s':>9}{'MB/s':>9}  {f'{base} (min – max)':24}{'p50':>8}{'p95':>8}{'p99 ms':>9}"
        f"{'CPU µs':>9}  {f'{base} (min – max)':24}{'rqlited':>8}{'KB written':>11}{'client µs':>10}{'errors':>8}  notes"
    ]
    for case in comparison.cases():
        cells = [each for each in comparison.cells if each.case == case]
        yield [f"{case}, by {'wrk' if cells[0].client == 'wrk' else 'our own client'}", *_lines(comparison, cells)]


def _lines(comparison: Comparison, cells: list[Cell]) -> Iterator[str]:
    for cell in cells:
        is_base = cell.server == comparison.base
        ops, cpu = ("", "") if is_base else (_of(comparison, cell, "ops_per_s"), _of(comparison, cell, "server_cpu_us"))
        ops_per_s = cell.median("ops_per_s")
        yield (
            f"  {cell.server:{NAME_WIDTH - 2}}{number(ops_per_s, 1 if (ops_per_s or 0) < 100 else 0):>9}"
            f"{number(megabytes_per_s(cell), 1):>9}  {ops:24}"
            f"{_time(cell, 'p50_ms'):>8}{_time(cell, 'p95_ms'):>8}{_time(cell, 'p99_ms'):>9}"
            f"{number(cell.median('server_cpu_us')):>9}  {cpu:24}{number(cell.median('rqlited_cpu_us')):>8}"
            f"{number(cell.median('written_kb'), 1):>11}{number(cell.median('client_cpu_us')):>10}"
            f"{cell.errors:>8}  {notes(comparison, cell)}"
        ).rstrip()


def _of(comparison: Comparison, cell: Cell, figure: str) -> str:
    return ratio_text(comparison.ratio(cell, figure))


def memory(comparison: Comparison) -> str:
    lines = [f"{'PSS, MB':{NAME_WIDTH}}{'idle':>8}{'largest':>9}{'afterwards':>12}   one worker, started, used"]
    for server in comparison.servers:
        memory = server.memory
        lines.append(
            f"  {server.name:{NAME_WIDTH - 2}}{number(memory.idle_mb, 1):>8}{number(memory.largest_mb, 1):>9}"
            f"{number(memory.after_mb, 1):>12}   {number(memory.one_worker_idle_mb, 1)}, {number(memory.one_worker_used_mb, 1)}"
        )
    return "\n".join(lines)


def _legend(comparison: Comparison) -> str:
    rounds = max((len(each.rounds) for each in comparison.cells), default=0)
    return (
        f"Medians of {rounds} round{'s' if rounds != 1 else ''}. Ratios are computed within each round, "
        f"and shown as median and range.\nCPU is the server's time per operation; a lower ratio is better."
    )


def _time(cell: Cell, figure: str) -> str:
    value = cell.median(figure)
    return number(value, 2 if (value or 0.0) < 1_000 else 0)


def _ratio(value: float) -> str:
    return f"{value:.2f}" if value < 100 else f"{value:.0f}"
