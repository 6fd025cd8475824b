"""Finds the system tests. A test is a file in a subject's folder that defines `checks`, or functions named `check_*`.

The files are parsed and not imported, so the listing needs no packages.
"""

import ast
import difflib
from pathlib import Path

from harness import mounts
from harness.options import OPTIONS, UsageError

TOP = Path(__file__).resolve().parents[1]


def is_test(file: Path) -> bool:
    functions = [node.name for node in ast.parse(file.read_text()).body if isinstance(node, ast.FunctionDef)]
    return any(name == "checks" or name.startswith("check_") for name in functions)


def first_sentence(file: Path) -> str:
    text = ast.get_docstring(ast.parse(file.read_text())) or ""
    return text.partition("\n")[0].partition(". ")[0].removesuffix(".")


def tests_by_subject() -> dict[str, list[str]]:
    """A test's name is its path without `.py`, as in nfs/linux."""
    folders = sorted(file.parent for file in TOP.glob("*/__init__.py") if file.parent.name != "harness")
    return {folder.name: [f"{folder.name}/{file.stem}" for file in sorted(folder.glob("*.py")) if is_test(file)] for folder in folders}


def listing() -> str:
    lines = []
    for subject, tests in tests_by_subject().items():
        lines.append(f"{subject}: {first_sentence(TOP / subject / '__init__.py')}")
        lines.extend(f"    {test:25} {first_sentence(TOP / f'{test}.py')}" for test in tests)
    return "\n".join(lines)


def select(names: list[str]) -> list[str]:
    """The tests that these names mean. A subject means all of its tests, and a test's path means the test.

    A name can end in its own kind of storage, as in storage/coherence:fuse.
    """
    known = tests_by_subject()
    known |= {test: [test] for tests in known.values() for test in tests}
    if not OPTIONS.old:
        # This test needs an older build, which `.ci/compatibility` makes. Its subject runs without it.
        known["operations"].remove("operations/upgrade")
    if not OPTIONS.package:
        # This test needs the Debian package, which `.ci/long ansible` makes.
        known["operations"].remove("operations/ansible_role")
    chosen = []
    for name in names:
        path, colon, storage = name.lower().partition(":")
        bare = path.rpartition(f"{TOP.name}/")[2].removesuffix(".py").strip("/")
        if bare not in known:
            similar = [test for test in known if test.endswith(f"/{bare}")] or difflib.get_close_matches(bare, known, 1)
            advice = f"did you mean {' or '.join(similar)}?" if similar else "write a name such as nfs/linux, or none to list all."
            raise UsageError(f"there is no test or subject '{name}'; {advice}")
        if colon and storage not in mounts.KINDS:
            raise UsageError(f"'{name}' ends in no kind of storage; write one of {', '.join(mounts.KINDS)}, as in storage/coherence:fuse")
        chosen += [test + colon + storage for test in known[bare]]
    return list(dict.fromkeys(chosen))
