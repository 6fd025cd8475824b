"""Prints the libraries in the program `tenure` as Markdown: a table of their licences, and the texts that most of these ask to be passed on."""

import json
import subprocess
from collections import defaultdict
from pathlib import Path

NOTICES = ("licen", "copying", "copyright", "notice", "unlicense")


def cargo(*arguments: str) -> str:
    return subprocess.run(["cargo", *arguments, "--locked"], stdout=subprocess.PIPE, text=True, check=True).stdout


def notices(crate: Path) -> list[str]:
    """A crate can carry a C library with a licence of its own, so this looks into its subfolders too."""
    files = (file for file in sorted(crate.rglob("*")) if file.is_file() and file.name.lower().startswith(NOTICES) and file.suffix != ".rs")
    return [file.read_text(errors="replace").strip() for file in files]


def main() -> None:
    linked = {tuple(line.split()[:2]) for line in cargo("tree", "--package", "tenure", "--edges", "normal,no-proc-macro", "--prefix", "none").splitlines()}
    crates = [crate for crate in json.loads(cargo("metadata", "--format-version", "1", "--filter-platform", "host-tuple"))["packages"] if crate["source"]]
    users: dict[str, list[str]] = defaultdict(list)
    print("# Libraries in Tenure\n\nAll programs have Rust's standard library, under MIT OR Apache-2.0. The static one also has glibc, under LGPL-2.1-or-later,")
    print("and GCC's runtime, under GPL-3.0-or-later WITH GCC-exception-3.1. The image has Debian's packages, with their licences in /usr/share/doc.\n")
    print("| crate | version | licence |\n| --- | --- | --- |")
    for crate in crates:
        if (crate["name"], f"v{crate['version']}") in linked:
            if not crate["license"]:
                raise SystemExit(f"{crate['name']} names no licence")
            print(f"| {crate['name']} | {crate['version']} | {crate['license']} |")
            for text in notices(Path(crate["manifest_path"]).parent):
                users[text].append(crate["name"])
    for text, names in users.items():
        print(f"\n## {', '.join(dict.fromkeys(names))}\n\n````text\n{text}\n````")


main()
