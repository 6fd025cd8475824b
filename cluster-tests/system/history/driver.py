"""Runs `tenure chaos --files` on a cluster with the addresses and users of `lab`, and tells it about each fault."""

import contextlib
import os
import re
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Self

from history.lab import HOSTS, POOL


class Check(contextlib.AbstractContextManager["Check"]):
    """The clients work during the block. Afterwards `held` says if no rule was broken."""

    def __init__(self, program: str, report: Path, flags: list[str], holders: Callable[[str], str]) -> None:
        """`holders` returns the output of `tenure file who` for a path."""
        where = ("--attach", ",".join(f"{host}:445" for host in HOSTS), "--pool", ",".join(POOL), "--users", "alice,bob")
        command = [program, "chaos", "--files", "--driven", "--yes-use-this-cluster", *where, "--report", str(report), *flags]
        environment = os.environ | {"TENURE_CHAOS_PASSWORD": "secret"}
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=environment, text=True)
        self.holders, self.held = holders, False

    def __enter__(self) -> Self:
        assert self.answer(), "the check has not begun"
        return self

    def __exit__(self, error: object, *_: object) -> None:
        """After an error the cluster may still be broken, so the check only writes its report."""
        assert self.process.stdin
        with contextlib.suppress(BrokenPipeError), self.process.stdin:
            self.process.stdin.write("" if error else "finish\n")
        self.answer()
        self.held = self.process.wait() == 0

    def answer(self) -> str:
        """Prints the check's lines up to its next answer. The answer is empty if the check has ended."""
        assert self.process.stdout
        for line in self.process.stdout:
            if line.startswith("> "):
                return str(line[2:].strip())
            print(f"        {line}".rstrip(), flush=True)
            if blocked := re.search(r"(\S+) is free: no", line):
                print(self.holders(f"//cluster/{blocked[1]}"), flush=True)
        return ""

    def tell(self, *words: object) -> bool:
        """Sends one of the commands of docs/history.md. Returns false if it has found a broken rule."""
        print(*words, file=self.process.stdin, flush=True)
        answer = self.answer()
        assert answer, f"the check has ended at the command {words}"
        return answer == "ok"

    @contextlib.contextmanager
    def fault(self, kind: str, *nodes: int) -> Iterator[None]:
        """The block strikes these nodes, and ends when all serve again."""
        self.tell("fault", kind, *nodes)
        yield
        self.tell("over")

    def each_gets_through(self) -> None:
        assert self.tell("progress"), "some clients make no progress, without a fault"
