"""Runs system tests: real nodes with real clients. Without a name, it lists all tests by subject."""

import itertools
import sys

from harness import options, runner, subjects

names = list(itertools.takewhile(lambda word: not word.startswith("-"), sys.argv[1:]))
parser = options.parser(__doc__)
_, others = parser.parse_known_args(sys.argv[1 + len(names) :], options.OPTIONS)
try:
    if others:
        raise options.UsageError(f"cannot use '{others[0]}'; write the names first and then the flags, as in: storage/coherence --storage gluster")
    if not names:
        print(subjects.listing())
        sys.exit(0)
    sys.exit(runner.main(subjects.select(names)))
except options.UsageError as error:
    parser.exit(2, f"{parser.prog}: {error}\n")
