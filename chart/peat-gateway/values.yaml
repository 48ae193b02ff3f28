# docs/operations/kubernetes.md explains these values with examples.

# Gateway nodes: 1, 3, 5, 7 or 9. 0 stops the cluster and keeps its members and volumes.
replicas: 3

image:
  repository: peat-gateway
  # Empty: the chart's appVersion.
  tag: ""
  # Counts instead of the tag, as sha256:…
  digest: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# PEAT_STATEFUL_SET. With false the pods never ask the Kubernetes API: the number of replicas is fixed, an operator
# replaces lost members, and there is no Service for meshes.
followStatefulSet: true

# Settings of the gateway by their variables (docs/reference/configuration.md), as PEAT_LOG: debug.
settings:
  PEAT_LOG_FORMAT: json
  # Longer than the nodes' proxies take to drop a stopping pod from the Service.
  PEAT_DRAIN_LEAD_MS: 5000

# Secret settings and files of authorities from your Secrets, as PEAT_KEK: {name: my-secret, key: kek}.
# The chart makes PEAT_ADMIN_TOKEN, PEAT_CLUSTER_TOKEN and PEAT_KEK once where they aren't named here.
secretSettings: {}

# A certificate's source is `chart`, `certManager` with issuerRef, or `secret` with secretName (tls.crt, tls.key, ca.crt).
tls:
  # PEAT_PEER_CA, PEAT_PEER_CERT, PEAT_PEER_KEY. Give these an authority that signs nothing else.
  peer:
    source: chart
    issuerRef: {}
    secretName: ""
  # PEAT_TLS_CERT, PEAT_TLS_KEY. The source may also be `none`, behind trustedProxy or a service mesh.
  api:
    source: chart
    issuerRef: {}
    secretName: ""
    # Names beside those of the Service and the pods.
    dnsNames: []

# PEAT_GATEWAY_DATA_DIR: a volume for each pod.
persistence:
  size: 10Gi
  # Empty: the cluster's default class.
  storageClass: ""

# PEAT_FILE_SINK_DIR: a ReadWriteMany claim that all pods mount. Empty: each leader writes to its own volume.
fileSinks:
  claimName: ""

# PEAT_BACKUP_DIR: a ReadWriteMany claim for scheduled snapshots. Empty: none are saved.
backups:
  claimName: ""

# The Service of the API and the admin UI.
service:
  type: ClusterIP
  port: 8080
  annotations: {}

# The Service for devices, whose only endpoint is the leader.
mesh:
  # PEAT_MESH_BIND: the first formation's UDP port.
  port: 11204
  # How many ports the Service has: each formation needs one.
  formations: 8
  # PEAT_MESH_ADVERTISE: where devices reach the Service, as host or host:port.
  advertise: []
  service:
    type: ClusterIP
    # With NodePort: the first formation's port on the machines.
    nodePort: 31204
    externalTrafficPolicy: Cluster
    annotations: {}

# PEAT_TRUSTED_PROXY_NAMES: the ingress controller's pods. The chart makes a headless Service in their namespace.
trustedProxy:
  namespace: ""
  podLabels: {}

# The host of both is that of settings.PEAT_PUBLIC_URL.
ingress:
  enabled: false
  className: ""
  tlsSecretName: ""
  annotations: {}
httpRoute:
  enabled: false
  parentRefs: []

networkPolicy:
  enabled: true
  # Who reaches the API beside trustedProxy and the chart's own pods. Add the namespace of Prometheus.
  apiFrom:
    - podSelector: {}
  # Who reaches the mesh ports. Empty: everybody.
  meshFrom: []
  # Empty: pods connect anywhere. With rules: to each other, to DNS, and where the rules say, which must include the
  # Kubernetes API.
  egress: []

monitoring:
  serviceMonitor: false
  alerts: false
  dashboard: false
  # A token that may read metrics, as {name: my-secret, key: token}. Without one the series of sinks are missing.
  tokenSecret: {}
  # The labels by which Prometheus selects monitors and rules.
  labels: {}
  # Where your copy of this page is; each alert links to a section of the page.
  runbookUrl: docs/operations/kubernetes.md

# The Package of UDS Core; bundle/values.yaml has the values that go with it.
uds:
  enabled: false
  # More entries of the Package's network.allow, for sinks and key providers.
  allow: []

# With replicas 0: a Job that runs `peat-gateway` with these arguments on one pod's volume.
maintenance:
  ordinal: 0
  args: []

serviceAccount:
  # For AWS KMS: eks.amazonaws.com/role-arn.
  annotations: {}

# `required` gives each pod a machine of its own; `preferred` also runs on fewer machines.
spread: required
resources:
  requests: {cpu: 250m, memory: 512Mi}
  limits: {memory: 2Gi}
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
# The address on which the pods listen: "[::]" in clusters with IPv6.
bindAddress: 0.0.0.0
podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""
# Variables that are no settings of the gateway, as AWS_REGION or HTTPS_PROXY.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
