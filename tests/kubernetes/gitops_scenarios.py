"""Installation with `helm template | kubectl apply`, as GitOps tools do it, and the Secrets that must survive it."""

import subprocess
from contextlib import contextmanager

from machines import run, wait_for

SECRETS = ["kek", "admin-token", "cluster-token", "peer-tls", "api-tls"]
# The last version of the chart that generated Secrets while rendering.
PREVIOUS = "2903cbb"
JOBS = "jobs --selector app.kubernetes.io/component=secrets"


def secrets(site, namespace="peat"):
    """Returns the identity and the data of each generated Secret."""
    found = {name: site.get(f"secret peat-gateway-{name} --namespace {namespace}") for name in SECRETS}
    return {name: secret["data"] | {"uid": secret["metadata"]["uid"]} for name, secret in found.items()}


@contextmanager
def keeps_secrets(site, namespace="peat"):
    """Asserts that nothing in the Secrets changes, except that the API's certificate may be reissued by the same CA."""
    def lasting():
        found = secrets(site, namespace)
        del found["api-tls"]["tls.crt"], found["api-tls"]["tls.key"]
        return found

    before = lasting()
    yield
    assert lasting() == before, "a Secret was replaced or changed"


def serves_all_names(site, *more):
    """Waits until the Service's certificate is valid for each of its names, with the CA that the clients already have."""
    service = site.get("service peat-gateway")["spec"]["clusterIP"]
    for name in ["peat-gateway", "peat-gateway.peat", "peat-gateway.peat.svc", "peat-gateway.peat.svc.cluster.local", *more]:
        handshake = f"openssl s_client -connect {service}:8080 -CAfile ca.crt -verify_return_error -verify_hostname {name}"
        wait_for(f"a certificate for {name}", lambda: site.shell(f"{handshake} < /dev/null"))


def rendered(flags="", namespace="peat", chart="chart/peat-gateway"):
    return f"KUBECONFIG=/dev/null helm template peat-gateway {chart} --namespace {namespace} --values values.yaml {flags}"


def apply(site, flags="", namespace="peat", outcome="Complete"):
    site.shell(f"{rendered(flags, namespace)} | kubectl apply --filename -")
    site.shell(f"kubectl --namespace {namespace} wait --for=condition={outcome} {JOBS} --timeout=5m")


def gitops(site):
    site.manual("Uninstall")
    site.manual("Uninstall", 1)
    site.reset_values()
    apply(site)
    site.manual("Reach the API")
    cluster = site.settled()["cluster_id"]
    site.cli("org create acme --display-name Acme")
    serves_all_names(site)
    first = secrets(site)
    with site.load(), keeps_secrets(site):
        apply(site)
        # The Job runs again once it has expired.
        site.shell(f"kubectl delete {JOBS}")
        apply(site)
        assert secrets(site) == first
        assert not site.shell(f"{rendered()} | kubectl diff --filename -")
        apply(site, "--set 'tls.api.dnsNames={peat.example},settings.PEAT_LOG=info'")
        site.shell("kubectl rollout status statefulset peat-gateway --timeout=6m")
        serves_all_names(site, "peat.example")
        assert site.settled()["cluster_id"] == cluster

    for lost in ("kek", "api-tls"):
        site.shell(f"kubectl get secret peat-gateway-{lost} --output yaml > lost.yaml")
        site.shell(f"kubectl delete secret peat-gateway-{lost}; kubectl delete {JOBS} --cascade=foreground")
        apply(site, outcome="Failed")
        assert f"peat-gateway-{lost} is missing" in site.shell("kubectl logs --selector app.kubernetes.io/component=secrets")
        site.shell(f"kubectl get secret peat-gateway-{lost}", fails=True)
        site.shell("kubectl create --filename lost.yaml")

    # Helm takes over the volumes and the Secrets.
    with keeps_secrets(site):
        site.shell(f"kubectl delete {JOBS}; {rendered()} | kubectl delete --ignore-not-found --cascade=foreground --filename -")
        site.manual("Change values")
    assert site.settled()["cluster_id"] == cluster


def gitops_upgrade(site):
    """The Secrets that the previous chart rendered survive pruning. Needs no pods, so it has its own namespace."""
    (site.root / "rendering-chart").mkdir()
    archive = subprocess.check_output(["git", "archive", f"{PREVIOUS}:chart/peat-gateway"])
    subprocess.run(["tar", "--extract", "--directory", site.root / "rendering-chart"], input=archive, check=True)
    namespace, stopped = "rendered", "--set replicas=0"
    site.shell(f"kubectl create namespace {namespace}")
    site.shell(f"{rendered(f'{stopped} --skip-tests', namespace, './rendering-chart')} | kubectl apply --filename -")
    with keeps_secrets(site, namespace):
        apply(site, stopped, namespace)
        site.shell(f"{rendered(stopped, namespace)} | kubectl apply --namespace {namespace} --filename - --prune "
                   "--selector app.kubernetes.io/instance=peat-gateway --prune-allowlist core/v1/Secret")
    site.shell(f"kubectl --namespace {namespace} get secret peat-gateway-api-tls --output jsonpath='{{.data.tls\\.crt}}' | base64 -d > leaf.crt")
    site.shell(f"kubectl --namespace {namespace} get secret peat-gateway-api-tls --output jsonpath='{{.data.ca\\.crt}}' | base64 -d > old-ca.crt")
    run("openssl", "verify", "-x509_strict", "-CAfile", site.root / "old-ca.crt", "-verify_hostname",
        f"peat-gateway.{namespace}.svc.cluster.local", site.root / "leaf.crt")
    site.shell(f"kubectl delete namespace {namespace} --wait=false")


ALL = [gitops, gitops_upgrade]
