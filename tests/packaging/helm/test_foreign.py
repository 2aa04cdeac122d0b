"""Tests custom resources. Kubernetes has no schema for them, so the expected objects follow their documentation.

The resources are Certificate (cert-manager.io/v1), HTTPRoute (gateway.networking.k8s.io/v1), and ServiceMonitor and
PodMonitor (monitoring.coreos.com/v1).
"""

from __future__ import annotations

import pytest

from tests.packaging.helm.charts import NAMESPACE, rendered

pytestmark = pytest.mark.ci

SERVER = {
    "app.kubernetes.io/name": "bleepstore",
    "app.kubernetes.io/instance": "demo",
    "app.kubernetes.io/component": "server",
}


def test_the_certificate_covers_the_domains_and_the_service_names() -> None:
    assert rendered(4, "embedded-tls").one("Certificate")["spec"] == {
        "secretName": "demo-bleepstore-tls",
        "issuerRef": {"name": "ca", "kind": "Issuer", "group": "cert-manager.io"},
        "dnsNames": [
            "s3.example.com",
            "*.s3.example.com",
            "objects.example.com",
            "*.objects.example.com",
            "s3-console.example.com",
            "www.example.com",
            "demo-bleepstore",
            f"demo-bleepstore.{NAMESPACE}",
            f"demo-bleepstore.{NAMESPACE}.svc",
            f"demo-bleepstore.{NAMESPACE}.svc.cluster.local",
            f"demo-bleepstore-admin.{NAMESPACE}.svc",
            "s3.internal",
        ],
        "duration": "2160h",
        "renewBefore": "360h",
        "privateKey": {"rotationPolicy": "Always"},
    }


def test_a_certificate_from_a_public_issuer_has_only_public_names() -> None:
    assert rendered(4, "embedded-exposed").one("Certificate")["spec"] == {
        "secretName": "objects-tls",
        "issuerRef": {"name": "letsencrypt", "kind": "ClusterIssuer"},
        "dnsNames": [
            "s3.example.com",
            "*.s3.example.com",
            "console.example.com",
            "*.web.example.com",
            "www.example.org",
        ],
        "privateKey": {"rotationPolicy": "Always"},
    }


def test_the_http_route_matches_the_domains_and_their_bucket_subdomains() -> None:
    assert rendered(4, "embedded-tls").one("HTTPRoute", "demo-bleepstore")["spec"] == {
        "parentRefs": [{"name": "public", "namespace": "gateways", "sectionName": "https"}],
        "hostnames": ["s3.example.com", "*.s3.example.com", "objects.example.com", "*.objects.example.com"],
        "rules": [
            {
                "matches": [{"path": {"type": "PathPrefix", "value": "/"}}],
                "backendRefs": [{"name": "demo-bleepstore", "port": 443}],
            }
        ],
    }


def test_the_pod_monitor_scrapes_the_s3_port_over_tls() -> None:
    monitor = rendered(4, "embedded-tls").one("PodMonitor")
    assert monitor["metadata"]["labels"]["release"] == "prometheus"
    assert monitor["spec"] == {
        "namespaceSelector": {"matchNames": [NAMESPACE]},
        "selector": {"matchLabels": SERVER},
        "podMetricsEndpoints": [
            {
                "port": "s3",
                "path": "/metrics",
                "scheme": "https",
                "interval": "30s",
                "tlsConfig": {"insecureSkipVerify": True},
            }
        ],
    }


def test_the_service_monitor_scrapes_with_the_bearer_token() -> None:
    assert rendered(4, "monitored").one("ServiceMonitor")["spec"] == {
        "namespaceSelector": {"matchNames": [NAMESPACE]},
        "selector": {"matchLabels": SERVER | {"bleepstore/service": "headless"}},
        "endpoints": [
            {
                "port": "metrics",
                "path": "/metrics",
                "scheme": "http",
                "interval": "15s",
                "scrapeTimeout": "10s",
                "authorization": {"type": "Bearer", "credentials": {"name": "scraper", "key": "token"}},
                "metricRelabelings": [{"sourceLabels": ["bucket"], "regex": "tmp-.*", "action": "drop"}],
            }
        ],
    }


def test_disabling_the_ingress_wildcard_omits_bucket_subdomains() -> None:
    chart = rendered(4, "embedded-exposed", "--set=ingress.wildcard=false")
    assert [each["host"] for each in chart.one("Ingress")["spec"]["rules"]] == [
        "s3.example.com",
        "console.example.com",
        "*.web.example.com",
        "www.example.org",
    ]
