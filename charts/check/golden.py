"""The manifests of each example as they were when somebody last looked at them.

One is kept whole, and the others as differences from it.
"""

import difflib
import itertools
import textwrap
from pathlib import Path

from chart import CHARTS, Example

FOLDER = CHARTS / "golden"
# The system test failover/alternatives reads this example's file.
WHOLE = "smb-files"


def file_of(name: str) -> Path:
    return FOLDER / f"{name}.{'yaml' if name == WHOLE else 'diff'}"


def check(name: str, examples: dict[str, Example], write: bool) -> list[str]:
    """Compares an example with its file, or writes that."""
    path = file_of(name)
    text = manifests(examples[name]) if name == WHOLE else differences(examples[WHOLE], examples[name])
    if write:
        path.write_text(text)
        return []
    if not path.exists():
        return [f"{path.name} is not there: write it with --write"]
    lines = difflib.unified_diff(path.read_text().splitlines(), text.splitlines(), "golden", "now", lineterm="", n=1)
    difference = "\n".join(lines)
    return [f"{difference}\nif that is as it should be, write it with --write"] if difference else []


def manifests(example: Example) -> str:
    return "".join(f"---\n# {path}\n{as_yaml(path, text)}\n\n" for path, text in example.texts.items())


def differences(whole: Example, example: Example) -> str:
    """Each template's lines count from 1, so that a change of one template leaves the others'
    differences alone.
    """
    lines: list[str] = []
    for path in sorted({*whole.texts, *example.texts}):
        before, after = (one.texts.get(path, "").splitlines() for one in (whole, example))
        # The first two lines only name the sides.
        if changes := list(itertools.islice(difflib.unified_diff(before, after, lineterm="", n=0), 2, None)):
            lines += [f"# {path}", *changes]
    return "".join(f"{line}\n" for line in lines)


def as_yaml(path: str, text: str) -> str:
    """The notes are comments, so that the whole file can be applied."""
    return textwrap.indent(text, "# ") if path.endswith(".txt") else text


def leftover(examples: dict[str, Example]) -> list[str]:
    return [f"{path.name} belongs to no example" for path in sorted(set(FOLDER.iterdir()) - set(map(file_of, examples)))]
