"""Turns one run of `benchmarks/performance` into the tables and the chart of its page."""

import statistics
from dataclasses import dataclass
from html import escape
from pathlib import Path

BEGIN, END = "<!-- begin of the run -->\n", "<!-- end of the run -->"
LABELS_WIDTH, COLUMN_WIDTH, ROW_HEIGHT = 216, 150, 22
# The length of a bar for the peer's time, and of the longest bar.
PEER_LENGTH, BAR_MAX = 44, 110
# The chart paints its own background, because a page's theme need not be that of the browser.
STYLE = """
text { font: 14px sans-serif; fill: #1f2328 } .small { font-size: 12px } .head { font-weight: bold }
.ground { fill: #fff } .ours { fill: #0b62c4 } .theirs { fill: #a9b1ba }
@media (prefers-color-scheme: dark) {
  text { fill: #e6edf3 } .ground { fill: #161b22 } .ours { fill: #6cb6ff } .theirs { fill: #656d78 }
}
"""

# The seconds of Tenure and of its peer, by load.
Loads = dict[str, list[float]]


@dataclass
class Comparison:
    storage: str
    share: str
    peer: str
    clients: dict[str, Loads]


@dataclass
class Run:
    build: str
    rounds: int
    machine: str
    load_averages: list[float]
    comparisons: list[Comparison]


def two_digits(value: float) -> str:
    rounded = f"{value:.1e}"
    decimals = max(0, 1 - int(rounded.partition("e")[2]))
    return f"{float(rounded):.{decimals}f}"


def duration(seconds: float) -> str:
    return f"{two_digits(seconds)} s" if seconds >= 0.0995 else f"{two_digits(seconds * 1000)} ms"


def mean_ratio(loads: Loads) -> float:
    return statistics.geometric_mean(ours / theirs for ours, theirs in loads.values())


def tables(run: Run) -> str:
    averages = f"{min(run.load_averages):.1f} to {max(run.load_averages):.1f}"
    lines = [f"Medians of {run.rounds} rounds with the `{run.build}` build, on {run.machine}, at a load average of {averages}."]
    for case in run.comparisons:
        lines += ["", f"| on {case.storage}, {case.share} | Tenure | {case.peer} | ratio |", "| --- | ---: | ---: | ---: |"]
        for client, loads in case.clients.items():
            lines.append(f"| **{client}, geometric mean** | | | **{two_digits(mean_ratio(loads))}** |")
            lines += [f"| {load} | {duration(ours)} | {duration(theirs)} | {two_digits(ours / theirs)} |" for load, (ours, theirs) in loads.items()]
    return "\n".join(lines)


def text(x: float, y: int, words: str, style: str = "") -> str:
    return f'<text x="{x:.0f}" y="{y}" class="{style}">{escape(words)}</text>'


def box(x: float, y: int, width: float, height: int, style: str) -> str:
    return f'<rect x="{x:.0f}" y="{y}" width="{width:.0f}" height="{height}" class="{style}"/>'


def column(x: int, y: int, case: Comparison, client: str) -> list[str]:
    """Draws the ratios of one client below their heading. A line marks the peer's time."""
    loads = case.clients[client]
    ratios = [*(ours / theirs for ours, theirs in loads.values()), mean_ratio(loads)]
    parts = [text(x, y - 36, client, "head"), text(x, y - 21, case.share, "small"), text(x, y - 7, f"beside {case.peer.split()[0]}", "small")]
    parts.append(box(x + PEER_LENGTH, y, 1, len(ratios) * ROW_HEIGHT, "theirs"))
    for row, ratio in enumerate(ratios):
        top, length = y + row * ROW_HEIGHT + 5, min(ratio * PEER_LENGTH, BAR_MAX)
        parts += [box(x, top, length, 12, "ours"), text(x + max(length, PEER_LENGTH) + 6, top + 11, two_digits(ratio), "small")]
    return parts


def chart(run: Run) -> str:
    """Draws the run's first storage. Clients with the same loads stand side by side."""
    storage = run.comparisons[0].storage
    panels: dict[tuple[str, ...], list[tuple[Comparison, str]]] = {}
    for case in (case for case in run.comparisons if case.storage == storage):
        for client, loads in case.clients.items():
            panels.setdefault(tuple(loads), []).append((case, client))
    title = f"Tenure's time divided by the peer's, on {storage}. A bar that ends left of the line is faster"
    parts, y = [text(16, 28, title, "head")], 40
    for names, columns in ((names, columns) for names, columns in panels.items() if len(columns) > 1):
        y += 62
        parts += [text(16, y + row * ROW_HEIGHT + 16, name) for row, name in enumerate(names)]
        parts.append(text(16, y + len(names) * ROW_HEIGHT + 16, "geometric mean", "head"))
        for number, (case, client) in enumerate(columns):
            parts += column(LABELS_WIDTH + number * COLUMN_WIDTH, y, case, client)
        y += (len(names) + 1) * ROW_HEIGHT
    width = LABELS_WIDTH + max(4, *map(len, panels.values())) * COLUMN_WIDTH
    head = [
        f'<svg xmlns="http://www.w3.org/2000/svg" role="img" width="{width}" height="{y + 12}" viewBox="0 0 {width} {y + 12}">',
        f"<title>{escape(title)}</title><style>{STYLE}</style>",
        '<rect width="100%" height="100%" rx="6" class="ground"/>',
    ]
    return "\n".join([*head, *parts, "</svg>\n"])


def has_marks(page: Path) -> bool:
    return END in page.read_text().partition(BEGIN)[2]


def publish(run: Run, page: Path) -> None:
    """Replaces the text between the page's marks, and the chart beside the page."""
    before, _, rest = page.read_text().partition(BEGIN)
    page.write_text(f"{before}{BEGIN}\n{tables(run)}\n\n{rest[rest.index(END) :]}")
    page.with_suffix(".svg").write_text(chart(run))
