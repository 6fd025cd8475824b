"""The chart, rendered by Helm's own library, and what Helm and the schema of its values say of it."""

import re
from collections.abc import Hashable
from pathlib import Path
from typing import Any

import helm_python as helm
import kubernetes_validate
import yaml

CHARTS = Path(__file__).resolve().parent.parent
WARNING = 2
# A manifest, a schema, or values.
Tree = dict[str, Any]


class Loader(yaml.SafeLoader):
    """YAML as Kubernetes takes it: a key that is there twice is an error."""

    def construct_mapping(self, node: yaml.MappingNode, deep: bool = False) -> dict[Hashable, Any]:
        keys = [self.construct_object(key, deep=True) for key, _ in node.value]
        for key in keys:
            if keys.count(key) > 1:
                raise yaml.constructor.ConstructorError(None, None, f"the key {key} is there twice", node.start_mark)
        return super().construct_mapping(node, deep)


class Example:
    """What the chart makes of some values."""

    def __init__(self, rendered: dict[str, str]) -> None:
        """Takes the text of each template by its path."""
        self.texts = {path.removeprefix("tenure/templates/"): text.strip() for path, text in sorted(rendered.items()) if text.strip()}
        self.objects: list[Tree] = []
        for path, text in self.texts.items():
            if not path.endswith(".txt"):
                self.objects += [one for one in yaml.load_all(text, Loader) if one]

    def of(self, kind: str) -> dict[str, Tree]:
        """The objects of a kind by their names, without the Jobs that start no pod."""
        return {one["metadata"]["name"]: one for one in self.objects if one["kind"] == kind and one.get("spec", {}).get("completions") != 0}


class Chart:
    """The chart in this repository."""

    def __init__(self) -> None:
        self.folder = CHARTS / "tenure"
        self.helm = helm.Chart.load(self.folder)
        oldest = re.findall(r"^>=(1\.\d+)\.0-0$", self.helm.metadata["kubeVersion"])[0]
        self.kubernetes = [oldest, kubernetes_validate.latest_version().removesuffix(".0")]

    def render(self, values: Tree) -> Example:
        return Example(self.helm.render(values, name="tenure", namespace="storage"))

    def examples(self) -> dict[str, Example]:
        """Each file of values in `examples`, rendered."""
        found = sorted((CHARTS / "examples").glob("*.yaml"))
        return {path.stem: self.render(yaml.load(path.read_text(), Loader) or {}) for path in found}

    def lint(self) -> list[str]:
        report = helm.lint(self.folder, strict=True)
        found = [f"{message['path']}: {message['error']}" for message in report["messages"] if message["severity"] >= WARNING]
        return [*found, *report["errors"]]

    def compare_schema(self) -> list[str]:
        """The schema refuses what it does not know; what it knows must be shown in values.yaml."""
        assert self.helm.schema, "the chart has no values.schema.json"
        return missing(self.helm.schema, yaml.load((self.folder / "values.yaml").read_text(), Loader), "")

    def accepts_wrong_values(self) -> list[str]:
        found = []
        for case in yaml.load((CHARTS / "check/refused.yaml").read_text(), Loader):
            try:
                self.render(case["values"])
                found.append(f"{case['values']} is accepted")
            except helm.HelmError as error:
                if case["says"] not in str(error):
                    found.append(f"{case['values']} is refused in other words: {error}")
        return found

    def restarts(self) -> list[str]:
        """A change of the pods' template restarts every node, one of them perhaps the last that a majority needs."""
        templates = []
        changes: list[Tree] = [{}, {"replicas": 5}, {"nodeIds": {"2": "n12"}}, {"catalog": {"share": [{"name": "a"}]}, "catalogSecret": "users"}]
        for values in changes:
            templates.append(self.render(values).of("StatefulSet")["tenure"]["spec"]["template"])
        return [f"the template of the pods depends on {values}" for values, template in zip(changes, templates, strict=True) if template != templates[0]]


def missing(schema: Tree, values: Tree, path: str) -> list[str]:
    """The values that a schema names and a file does not."""
    found = []
    for key, inner in schema.get("properties", {}).items():
        if key not in values and key != "global":
            found.append(f"values.yaml does not have {path}{key}")
        elif isinstance(values.get(key), dict):
            found += missing(inner, values[key], f"{path}{key}.")
    return found
