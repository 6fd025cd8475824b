"""The manifests of each example as they were when somebody last looked at them."""

import difflib
import textwrap

from chart import CHARTS, Example

FOLDER = CHARTS / "golden"


def check(name: str, example: Example, write: bool) -> list[str]:
    """Compares an example with its file, or writes that."""
    path = FOLDER / f"{name}.yaml"
    text = "".join(f"---\n# {path}\n{as_yaml(path, text)}\n\n" for path, text in example.texts.items())
    if write:
        path.write_text(text)
        return []
    if not path.exists():
        return [f"{path.name} is not there: write it with --write"]
    lines = difflib.unified_diff(path.read_text().splitlines(), text.splitlines(), "golden", "now", lineterm="", n=1)
    difference = "\n".join(lines)
    return [f"{difference}\nif that is as it should be, write it with --write"] if difference else []


def as_yaml(path: str, text: str) -> str:
    """The notes are comments, so that the whole file can be applied."""
    return textwrap.indent(text, "# ") if path.endswith(".txt") else text


def leftover(examples: dict[str, Example]) -> list[str]:
    return [f"{path.name} belongs to no example" for path in FOLDER.iterdir() if path.stem not in examples]
