"""Renders the Helm chart for the tests in this directory."""
import sys
from typing import Any

sys.path.insert(0, ".tools/dist")
import helm_python as helm
import kubernetes_validate
import yaml

CHART = "packaging/helm/rocketmqtt"
Object = dict[str, Any]


def render_files(values: Object, chart_dir: str) -> dict[str, str]:
    with helm.Chart.load(chart_dir) as chart:
        return chart.render(values, name="fleet", namespace="iot")


def notes(values: Object) -> str:
    """Returns the text that Helm prints after an installation."""
    return render_files(values, CHART)["rocketmqtt/templates/NOTES.txt"]


def render(values: Object, chart_dir: str = CHART) -> dict[tuple[str, str], Object]:
    """Returns the rendered objects by kind and name, after validating their Kubernetes schema."""
    objects = {}
    for name, text in render_files(values, chart_dir).items():
        for o in yaml.safe_load_all(text) if name.endswith(".yaml") else []:
            if o:
                objects[o["kind"], o["metadata"]["name"]] = o
                # The validator has no schemas for the Prometheus Operator's custom resources.
                if o["kind"] not in ("ServiceMonitor", "PrometheusRule"):
                    kubernetes_validate.validate(o, "1.37", strict=True)
    return objects
