"""A way into the release from outside Kubernetes has TLS, or the values waive it."""

import pytest

from tests.deploy.chart.helm import Refused, render

type Values = dict[str, object]

OPTIONAL_TLS: Values = {"tls.mode": "generated", "tls.stage": "optional"}


def ingress(*tls: Values) -> Values:
    return {"ingress": {"enabled": True, "hosts": ["a.example", "b.example"], "tls": tls}}


def overridden(**variable: object) -> Values:
    extra = [{"name": "TLS_MODE", **variable}]
    return {"service.type": "LoadBalancer", "tls.mode": "generated", "extraEnv": extra}


def route(**listener: object) -> Values:
    return {"httpRoute": {"enabled": True, "parentRefs": [{"name": "edge", **listener}]}}


@pytest.mark.parametrize(
    ("values", "advice"),
    [
        ({"service.type": "LoadBalancer"}, "Set tls.mode"),
        ({"service.type": "NodePort"}, "Set tls.mode"),
        (OPTIONAL_TLS | {"service.type": "LoadBalancer"}, "Set tls.stage=required"),
        (OPTIONAL_TLS | {"service.type": "NodePort"}, "Set tls.stage=required"),
        (ingress(), "Add a.example, b.example to ingress.tls"),
        (ingress({"hosts": ["a.example"]}) | {"tls.mode": "generated"}, "Add b.example to"),
        (overridden(value="optional"), "Remove TLS_MODE from extraEnv"),
        (overridden(value=False), "Remove TLS_MODE from extraEnv"),
        (overridden(valueFrom={"secretKeyRef": {"name": "a", "key": "b"}}), "Remove TLS_MODE"),
        (route(port=80, sectionName="https"), "select the HTTPS listener of edge"),
        (route(sectionName="https-redirect"), "select the HTTPS listener of edge"),
        (route(), "select the HTTPS listener of edge"),
        (route(port=80, sectionName="http"), "select the HTTPS listener of edge"),
    ],
)
def test_exposure_without_tls_needs_a_waiver(values: Values, advice: str) -> None:
    with pytest.raises(Refused, match=f"{advice}.*exposeWithoutTls=true"):
        render(values)
    assert render(values | {"exposeWithoutTls": True})


@pytest.mark.parametrize(
    "values",
    [
        {"service.type": "LoadBalancer", "tls.mode": "generated"},
        {"service.type": "NodePort", "tls.mode": "generated"},
        ingress({"secretName": "edge"}),
        ingress({"secretName": "edge", "hosts": ["*.example"]}),
        overridden(value="required"),
        route(port=443),
        route(port=8443, sectionName="https"),
        route(sectionName="https"),
    ],
)
def test_exposure_with_tls_needs_no_waiver(values: Values) -> None:
    assert render(values)
