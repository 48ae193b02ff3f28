"""Derives the chart's values.schema.json from its values.yaml and from the settings that the gateway declares."""

import json
import re
from pathlib import Path

import yaml

CHART = Path("chart/peat-gateway")
# Settings that would conflict with how the chart names its nodes and bootstraps the cluster.
FORBIDDEN = {"PEAT_NODE_NAME", "PEAT_JOIN", "PEAT_INITIAL_PEERS", "PEAT_DISCOVER", "PEAT_EXPECT", "PEAT_BOOTSTRAP"}


def closed(properties, **more):
    return {"type": "object", "additionalProperties": False, "properties": properties, **more}


def between(minimum, maximum):
    return {"type": "integer", "minimum": minimum, "maximum": maximum}


TEXT = {"type": "string"}
TEXTS = {"type": "array", "items": TEXT}
SERVICE_TYPE = {"enum": ["ClusterIP", "NodePort", "LoadBalancer"]}
ISSUER = closed({"name": TEXT, "kind": TEXT, "group": TEXT})
SECRET_KEY = closed({"name": TEXT, "key": TEXT})
OPTIONAL_SECRET_KEY = SECRET_KEY | {"dependencies": {"name": ["key"], "key": ["name"]}}
ADDRESSES = {"type": ["array", "string"], "items": TEXT}
# A Service name is a DNS label that starts with a letter. The excluded words aren't strings in YAML.
NAME = {"type": "string", "pattern": "^([a-z]([-a-z0-9]*[a-z0-9])?)?$", "not": {"pattern": "^(y|n|yes|no|on|off|true|false|null)$"}}
IP_FAMILY_POLICY = {"enum": ["SingleStack", "PreferDualStack", "RequireDualStack"]}
IP_FAMILIES = {"type": "array", "items": {"enum": ["IPv4", "IPv6"]}, "uniqueItems": True}
CONTAINERS = {"type": "array", "items": {"type": "object", "required": ["name", "image"]}}
RESOURCES = closed({"requests": {"type": "object"}, "limits": {"type": "object"}})
ENV_REFERENCE = closed({"name": TEXT | {"minLength": 1}, "optional": {"type": "boolean"}}, required=["name"])
ENV_SOURCE = closed({"prefix": TEXT, "configMapRef": ENV_REFERENCE, "secretRef": ENV_REFERENCE},
                    oneOf=[{"required": ["configMapRef"]}, {"required": ["secretRef"]}])
PROBE = closed({"initialDelaySeconds": between(0, 3600), "periodSeconds": between(1, 3600), "timeoutSeconds": between(1, 3600),
                "failureThreshold": between(1, 100_000)})
# Values of the single-node gateway's chart. The schema lets them through, so that a template can explain the migration.
SINGLE_NODE = {
    "": ["replicaCount", "storage", "encryption", "cdc", "metrics", "package", "sso"],
    "persistence": ["enabled", "accessModes"],
}
# Rules for values whose constraints can't be inferred from their defaults.
RULES = {
    "replicas": between(0, 9),
    "image.digest": {"type": "string", "pattern": "^(sha256:[0-9a-f]{64})?$"},
    "image.pullPolicy": {"enum": ["Always", "IfNotPresent", "Never"]},
    "tls.peer.source": {"enum": ["chart", "certManager", "secret"]},
    "tls.peer.issuerRef": ISSUER,
    "tls.api.source": {"enum": ["chart", "certManager", "secret", "none"]},
    "tls.api.issuerRef": ISSUER,
    "tls.api.dnsNames": TEXTS,
    "clusterDomain": {"type": "string", "pattern": r"^[A-Za-z0-9-]+(\.[A-Za-z0-9-]+)*\.?$"},
    "service.type": SERVICE_TYPE,
    "service.port": between(1, 65535),
    "service.nodePort": between(0, 65535),
    "service.externalTrafficPolicy": {"enum": ["", "Cluster", "Local"]},
    "mesh.port": between(1024, 65535),
    "mesh.formations": between(1, 100),
    "mesh.advertise": ADDRESSES,
    "mesh.sharedPort": between(0, 65535),
    "mesh.sharedAdvertise": ADDRESSES,
    "mesh.service.type": SERVICE_TYPE,
    "mesh.service.externalTrafficPolicy": {"enum": ["Cluster", "Local"]},
    "monitoring.interval": {"type": "string", "pattern": "^([0-9]+h)?([0-9]+m)?([0-9]+s)?([0-9]+ms)?$"},
    "envFrom": {"type": "array", "items": ENV_SOURCE},
    "monitoring.tokenSecret": SECRET_KEY,
    "backups.url": {"type": "string", "pattern": "^(s3://[^$@]+)?$"},
    "maintenance.ordinal": between(0, 8),
    "maintenance.args": TEXTS,
    "import.postgresSecret": OPTIONAL_SECRET_KEY,
    "import.kekSecret": OPTIONAL_SECRET_KEY,
    "import.args": TEXTS,
    "spread": {"enum": ["required", "preferred"]},
    "bindAddress": {"enum": ["0.0.0.0", "[::]"]},
    "resources": RESOURCES,
    "jobs.resources": RESOURCES,
    "import.resources": RESOURCES,
    "podSecurityContext": {"type": "object"},
    "securityContext": {"type": "object"},
    "nameOverride": NAME,
    "fullnameOverride": NAME,
    # Helm passes `global` to every subchart, so it may have any other key.
    "global": {"type": "object", "properties": {"openshift": {"type": ["boolean", "object"]}}},
    "persistentVolumeClaimRetentionPolicy": closed(dict.fromkeys(["whenDeleted", "whenScaled"], {"enum": ["Retain", "Delete"]})),
    "service.ipFamilyPolicy": IP_FAMILY_POLICY,
    "service.ipFamilies": IP_FAMILIES,
    "mesh.service.ipFamilyPolicy": IP_FAMILY_POLICY,
    "mesh.service.ipFamilies": IP_FAMILIES,
    "affinity": closed(dict.fromkeys(["nodeAffinity", "podAffinity", "podAntiAffinity"], {"type": "object"})),
    "extraContainers": CONTAINERS,
    "extraInitContainers": CONTAINERS,
    "extraObjects": {"type": "array", "items": {"type": ["object", "string"]}},
    "service.loadBalancerSourceRanges": TEXTS,
    "mesh.service.loadBalancerSourceRanges": TEXTS,
    "startupProbe": PROBE,
    "livenessProbe": PROBE,
    "readinessProbe": PROBE,
    "podDisruptionBudget.maxUnavailable": between(0, 4),
    "podDisruptionBudget.unhealthyPodEvictionPolicy": {"enum": ["", "IfHealthyBudget", "AlwaysAllow"]},
    "dnsConfig": closed({"nameservers": TEXTS, "searches": TEXTS, "options": {"type": "array", "items": closed({"name": TEXT, "value": TEXT})}}),
}


def declared_settings():
    """Returns the Rust type of each of the gateway's variables."""
    folder = Path("src/config/src")
    sources = "".join(path.read_text() for path in sorted(folder.glob("*.rs")))
    return {variable: kind for kind, variable in re.findall(r'\w+: (\S+) = "[^"]*", "(PEAT_\w+)"', sources)}


def setting_rules():
    plain, secret = {}, {}
    for variable, kind in sorted(declared_settings().items()):
        is_secret = re.search(r"\b(Secret|Kek)\b", kind) is not None
        if is_secret or (variable.endswith("_CA") and variable != "PEAT_PEER_CA"):
            secret[variable] = {"$ref": "#/definitions/secretKey"}
        if not is_secret and variable not in FORBIDDEN:
            text = ["string", "array"] if kind.startswith("Vec") else "string"
            plain[variable] = {"type": {"u64": "integer", "Option<u16>": "integer", "bool": "boolean"}.get(kind, text)}
    return {"settings": closed(plain), "secretSettings": closed(secret)}


def describe(default, path, rules):
    if path in rules:
        return rules[path]
    if default == {}:
        return {"type": "object", "additionalProperties": TEXT}
    if isinstance(default, dict):
        return closed({key: describe(value, f"{path}.{key}".lstrip("."), rules) for key, value in default.items()})
    if isinstance(default, list):
        return {"type": "array", "items": {"type": "object"}}
    return {"type": {bool: "boolean", int: "integer", str: "string"}[type(default)]}


def render():
    schema = describe(yaml.safe_load((CHART / "values.yaml").read_text()), "", RULES | setting_rules())
    schema["properties"]["enabled"] = {"type": "boolean", "description": "For a parent chart's condition"}
    for group, keys in SINGLE_NODE.items():
        parent = schema["properties"][group] if group else schema
        parent["properties"] |= dict.fromkeys(keys, {"description": "Rejected: see docs/operations/migrate.md"})
    head = {
        "$schema": "http://json-schema.org/draft-07/schema#",
        "$comment": "Generated by UPDATE=1 .ci/chart",
        "definitions": {"secretKey": SECRET_KEY | {"required": ["name", "key"]}},
    }
    text = json.dumps(head | schema, indent=2)
    # Print objects that have no nested objects on one line.
    return re.sub(r"\{\n[^{}]*\}", lambda leaf: " ".join(leaf[0].split()), text) + "\n"
