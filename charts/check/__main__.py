"""Checks the chart without Kubernetes: docs/kubernetes.md says what that proves and what not."""

import argparse
import sys
import time
from collections.abc import Callable, Iterator
from functools import partial

import catalog
import golden
import manifests
import references
import rules
from chart import Chart


def steps(chart: Chart, arguments: argparse.Namespace) -> Iterator[tuple[str, Callable[[], list[str]]]]:
    """Every check by its name, as a function that returns what is wrong."""
    examples = chart.examples()
    yield "the chart's lint", chart.lint
    yield "values.yaml and its schema name the same values", chart.compare_schema
    yield "wrong values are refused", chart.accepts_wrong_values
    for name, example in examples.items():
        yield f"{name}: manifests, for Kubernetes {' and '.join(chart.kubernetes)}", partial(manifests.check, example, chart.kubernetes)
        yield f"{name}: what refers to what", partial(references.check, example)
        yield f"{name}: as it was before", partial(golden.check, name, examples, arguments.write)
    yield "scaling, new ids and the catalog restart no node", chart.restarts
    yield "the catalog's document says what the values say", partial(catalog.check_document, chart)
    yield "the example for Unix permissions leaves shares and claims alone", catalog.check_unix_permissions
    yield "the schema has the catalog's keys", catalog.check_keys
    yield "the catalog's job and the metrics, with a node on loopback", partial(catalog.check_job, chart)
    yield "golden manifests without an example", lambda: golden.leftover(examples)
    yield "metrics of alerts and dashboard", rules.check_metrics
    yield "every alert has a test", rules.check_tests
    yield "promtool", rules.promtool


def main() -> None:
    parser = argparse.ArgumentParser(prog="python charts/check", description=__doc__)
    parser.add_argument("--write", action="store_true", help="write the golden manifests anew instead of comparing them")
    arguments = parser.parse_args()
    begin, failed = time.monotonic(), 0
    for name, check in steps(Chart(), arguments):
        problems = check()
        failed += bool(problems)
        print("failed" if problems else "ok    ", name)
        for problem in problems:
            print("       ", problem.replace("\n", "\n        "))
    print(f"the chart was checked in {time.monotonic() - begin:.1f} s" + (f": {failed} checks failed" if failed else ""))
    sys.exit(bool(failed))


main()
