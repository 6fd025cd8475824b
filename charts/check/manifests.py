"""Whether Kubernetes would accept the manifests, as far as schemas say."""

import jsonschema
import kubernetes_validate
import yaml
from chart import CHARTS, Example


def check(example: Example, versions: list[str]) -> list[str]:
    custom = yaml.safe_load((CHARTS / "check/resources.yaml").read_text())
    found = []
    for one in example.objects:
        name = f"{one['kind']} {one['metadata']['name']}"
        if one["kind"] in custom:
            errors = jsonschema.Draft7Validator(custom[one["kind"]]).iter_errors(one["spec"])
            found += [f"{name}: {error.json_path}: {error.message}" for error in errors]
            continue
        for version in versions:
            try:
                kubernetes_validate.validate(one, version, strict=True)
            except jsonschema.ValidationError as error:
                found.append(f"{name} in {version}: {'.'.join(map(str, error.path))}: {error.message}")
            except kubernetes_validate.SchemaNotFoundError as error:
                found.append(f"{name}: {error.message}")
    return found
