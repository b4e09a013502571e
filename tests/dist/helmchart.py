"""Renders the Helm chart for the tests in this directory."""
import sys
from typing import Any

sys.path.insert(0, ".tools/dist")
import helm_python as helm
import kubernetes_validate
import yaml

CHART = "packaging/helm/rocketmqtt"
Object = dict[str, Any]


def render(values: Object, chart_dir: str = CHART) -> dict[tuple[str, str], Object]:
    """Returns the rendered objects by kind and name, after validating their Kubernetes schema."""
    with helm.Chart.load(chart_dir) as chart:
        files = chart.render(values, name="fleet", namespace="iot")
    objects = {}
    for name, text in files.items():
        for o in yaml.safe_load_all(text) if name.endswith(".yaml") else []:
            if o:
                objects[o["kind"], o["metadata"]["name"]] = o
                # The validator has no schemas for the Prometheus Operator's custom resources.
                if o["kind"] not in ("ServiceMonitor", "PrometheusRule"):
                    kubernetes_validate.validate(o, "1.37", strict=True)
    return objects
