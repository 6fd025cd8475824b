"""Turns one run of `benchmarks/performance` into the tables and the chart of its page."""

import statistics
from dataclasses import dataclass
from html import escape
from pathlib import Path

BEGIN, END = "<!-- begin of the run -->\n", "<!-- end of the run -->"
WIDTH, BARS_LEFT, BAR_MAX, ROW_HEIGHT = 680, 220, 340, 34
# The chart paints its own background, because a page's theme need not be that of the browser.
STYLE = """
text { font: 14px sans-serif; fill: #1f2328 } .time { font-size: 12px } .head { font-weight: bold }
.end { text-anchor: end } .ground { fill: #fff } .ours { fill: #0b62c4 } .theirs { fill: #a9b1ba }
@media (prefers-color-scheme: dark) {
  text { fill: #e6edf3 } .ground { fill: #161b22 } .ours { fill: #6cb6ff } .theirs { fill: #656d78 }
}
"""

# The seconds of Tenure and of Samba, by client and load.
Clients = dict[str, dict[str, list[float]]]


@dataclass
class Run:
    peer: str
    build: str
    rounds: int
    machine: str
    load_averages: list[float]
    storages: dict[str, Clients]


def two_digits(value: float) -> str:
    rounded = f"{value:.1e}"
    decimals = max(0, 1 - int(rounded.partition("e")[2]))
    return f"{float(rounded):.{decimals}f}"


def duration(seconds: float) -> str:
    return f"{two_digits(seconds)} s" if seconds >= 0.0995 else f"{two_digits(seconds * 1000)} ms"


def mean_ratio(loads: dict[str, list[float]]) -> str:
    return two_digits(statistics.geometric_mean(ours / theirs for ours, theirs in loads.values()))


def tables(run: Run) -> str:
    averages = f"{min(run.load_averages):.1f} to {max(run.load_averages):.1f}"
    lines = [f"Medians of {run.rounds} rounds: the `{run.build}` build beside {run.peer}, on {run.machine}, at a load average of {averages}."]
    for storage, clients in run.storages.items():
        lines += ["", f"| on {storage} | Tenure | Samba | ratio |", "| --- | ---: | ---: | ---: |"]
        for client, loads in clients.items():
            lines.append(f"| **{client}, geometric mean** | | | **{mean_ratio(loads)}** |")
            lines += [f"| {load} | {duration(ours)} | {duration(theirs)} | {two_digits(ours / theirs)} |" for load, (ours, theirs) in loads.items()]
    return "\n".join(lines)


def text(x: float, y: int, words: str, style: str = "") -> str:
    return f'<text x="{x:.0f}" y="{y}" class="{style}">{escape(words)}</text>'


def bar(x: int, y: int, length: float, style: str, label: str) -> str:
    return f'<rect x="{x}" y="{y}" width="{length:.0f}" height="12" class="{style}"/>' + text(x + length + 6, y + 10, label, "time")


def chart(run: Run) -> str:
    """Draws the run's first storage. Each client's bars have one scale."""
    storage, clients = next(iter(run.storages.items()))
    title = f"Time on {storage}"
    parts = [text(16, 28, title, "head"), bar(380, 17, 12, "ours", "Tenure"), bar(460, 17, 12, "theirs", run.peer)]
    y = 40
    for client, loads in clients.items():
        parts += [text(16, y + 22, f"Client: {client}", "head"), text(WIDTH - 16, y + 22, "ratio", "head end")]
        scale = BAR_MAX / max(map(max, loads.values()))
        y += ROW_HEIGHT
        for load, (ours, theirs) in loads.items():
            parts += [
                text(16, y + 17, load),
                bar(BARS_LEFT, y, ours * scale, "ours", duration(ours)),
                bar(BARS_LEFT, y + 13, theirs * scale, "theirs", duration(theirs)),
                text(WIDTH - 16, y + 17, two_digits(ours / theirs), "end"),
            ]
            y += ROW_HEIGHT
    head = [
        f'<svg xmlns="http://www.w3.org/2000/svg" role="img" width="{WIDTH}" height="{y + 8}" viewBox="0 0 {WIDTH} {y + 8}">',
        f"<title>{title}</title><style>{STYLE}</style>",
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
