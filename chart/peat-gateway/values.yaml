# docs/operations/kubernetes.md explains these values with examples.

# For a parent chart's `condition: peat-gateway.enabled`; this chart doesn't read it. A default would override `tags`.
# enabled: true

# Number of gateway nodes: 1, 3, 5, 7 or 9. 0 stops the cluster but keeps its membership and volumes.
replicas: 3

# Replace the chart's name, or the whole prefix, in object names. Neither can be changed after the installation.
nameOverride: ""
fullnameOverride: ""
# Labels for every object, pod and generated Secret, except claims (see persistence.labels) and extraObjects.
commonLabels: {}

global:
  # Lets OpenShift assign the pods' user and group IDs, as its restricted-v2 constraints require.
  openshift: false
  # A registry, with an optional path, that replaces the registry of image.repository and secretsJob.image.
  imageRegistry: ""
  # Added to image.pullSecrets. Each is a name, or {name: my-secret}.
  imagePullSecrets: []
  # The default of persistence.storageClass for a new release (see docs/reference/kubernetes.md#storage-class).
  storageClass: ""

image:
  # If this includes a tag or a digest, `tag` and `digest` are ignored.
  repository: peat-gateway
  # Defaults to the chart's appVersion.
  tag: ""
  # Image digest (sha256:…). Takes precedence over the tag.
  digest: ""
  # Runs the FIPS build (see docs/operations/fips.md). Any image that you name must then have `fips` in its tag.
  fips: false
  # Replaces the default of `tag` if `fips` is set. Defaults to the chart's appVersion and `-fips`.
  fipsTag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# PEAT_STATEFUL_SET. If false, the pods never call the Kubernetes API: the replica count is fixed, you must replace
# lost members manually, and there is no mesh Service.
followStatefulSet: true
# Pauses a rollout while it would lose the quorum (see docs/operations/rollouts.md). With followStatefulSet, this lets
# the pods patch their StatefulSet and delete each other. Otherwise, only `helm upgrade` checks the pods.
guardRollouts: true

# Gateway settings, keyed by environment variable (see docs/reference/configuration.md). Example: PEAT_LOG: debug.
settings:
  PEAT_LOG_FORMAT: json
  # Must be longer than kube-proxy takes to remove a terminating pod from the Service.
  PEAT_DRAIN_LEAD_MS: 5000

# Secret settings and CA bundles, read from your own Secrets. Example: PEAT_KEK: {name: my-secret, key: kek}.
# secretsJob generates PEAT_ADMIN_TOKEN, PEAT_CLUSTER_TOKEN and PEAT_KEK once, unless they are listed here.
secretSettings: {}

# A certificate's source is `chart`, `certManager` with issuerRef, or `secret` with secretName (tls.crt, tls.key, ca.crt).
tls:
  # PEAT_PEER_CA, PEAT_PEER_CERT, PEAT_PEER_KEY. Use a dedicated CA that signs nothing else.
  peer:
    source: chart
    issuerRef: {}
    secretName: ""
  # PEAT_TLS_CERT, PEAT_TLS_KEY. The source may also be `none`, behind trustedProxy or a service mesh.
  api:
    source: chart
    issuerRef: {}
    secretName: ""
    # DNS names or IP addresses to include besides those of the Service, the pods and settings.PEAT_PUBLIC_URL.
    dnsNames: []
# The cluster's DNS domain, for the fully qualified names in the API's certificate.
clusterDomain: cluster.local

# The pods of all Jobs and of `helm test`. They also get podLabels, and opt out of Istio's and Linkerd's sidecars.
jobs:
  # For those that only call an API, which is all but maintenance and import. Requests and limits that you don't set
  # are 100m of CPU and 128Mi of memory, or those of `resources` if these are lower.
  resources: {}
  # These take precedence over podLabels and the opt-out.
  podLabels: {}
  podAnnotations: {}

# The Job that creates the key, the tokens and the `chart` certificates (see docs/operations/kubernetes.md).
secretsJob:
  # A full image reference. Defaults to `image`; set it if that image lacks the command `init-secrets`.
  image: ""
  # An existing service account. If empty, the chart creates one that only this Job uses.
  serviceAccountName: ""
  # Set once to renew a CA in its last year, or to replace a lost one. Clients then need the new ca.crt.
  allowNewCA: false

# PEAT_GATEWAY_DATA_DIR: one volume per pod. Kubernetes rejects changes to these values in a running StatefulSet.
persistence:
  # To raise it, see docs/operations/kubernetes.md#grow-the-volumes.
  size: 10Gi
  # If empty, global.storageClass or else the cluster's default storage class is used.
  storageClass: ""
  # Applies global.storageClass under Argo CD and `helm template` too, which can't tell whether a release is new.
  forceGlobalStorageClass: false
  # Labels and annotations of each pod's claims, including the one for file sinks.
  labels: {}
  annotations: {}
# Retain or Delete the data volumes when the release is uninstalled, and when it is scaled down.
persistentVolumeClaimRetentionPolicy:
  whenDeleted: Retain
  whenScaled: Retain

# PEAT_FILE_SINK_DIR. Without claimName or size, each leader writes to its data volume.
fileSinks:
  # A ReadWriteMany claim that all pods mount.
  claimName: ""
  # Or the size of a second volume for each pod, such as 20Gi, so that files can't fill the data volume.
  size: ""
  # Defaults to persistence.storageClass.
  storageClass: ""

# PEAT_BACKUP_DIR: where scheduled snapshots are saved. If neither a claim nor a URL is set, none are.
backups:
  # A ReadWriteMany claim.
  claimName: ""
  # Or a bucket, as s3://BUCKET/PREFIX?region=REGION&endpoint=URL. Requires a key that you keep outside the site.
  url: ""
  # A Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. If empty, the service account's IAM role is used.
  credentialsSecret: ""

# The Service for the API and the admin UI.
service:
  type: ClusterIP
  port: 8080
  # If the type is NodePort or LoadBalancer: the port on every machine. With 0, Kubernetes chooses one.
  nodePort: 0
  # Local preserves the clients' addresses for networkPolicy.apiFrom and the audit log. If empty, it is Cluster.
  externalTrafficPolicy: ""
  # Applies if bindAddress is "[::]". Use SingleStack for a load balancer that supports only one family.
  ipFamilyPolicy: PreferDualStack
  # IPv4, IPv6 or both, with the primary family first. If empty, the cluster's families are used.
  ipFamilies: []
  # If the type is LoadBalancer: the CIDRs that may connect, and the implementation. If empty, all and the default.
  loadBalancerSourceRanges: []
  loadBalancerClass: ""
  annotations: {}

# The Service that devices connect to. Its only endpoint is the leader.
mesh:
  # PEAT_MESH_BIND: the first formation's UDP port.
  port: 11204
  # PEAT_MESH_SERVICE_PORTS: the number of ports on the Service. A formation without one is reported in /health.
  formations: 8
  # PEAT_MESH_ADVERTISE: the addresses at which devices reach the Service, as host or host:port. A list, or a
  # comma-separated string.
  advertise: []
  # PEAT_MESH_SHARED_PORT: one UDP port, such as 11203, for all formations created with --shared-port. 0 disables it.
  sharedPort: 0
  # PEAT_MESH_SHARED_ADVERTISE: the addresses at which devices reach that port. Defaults to the hosts of `advertise`.
  sharedAdvertise: []
  service:
    type: ClusterIP
    # The first formation's node port, if the type is NodePort.
    nodePort: 31204
    # The shared port's node port, if the type is NodePort.
    sharedNodePort: 31203
    externalTrafficPolicy: Cluster
    ipFamilyPolicy: PreferDualStack
    ipFamilies: []
    loadBalancerSourceRanges: []
    loadBalancerClass: ""
    annotations: {}

# PEAT_TRUSTED_PROXY_NAMES: the ingress controller's pods. The chart creates a headless Service in their namespace.
trustedProxy:
  namespace: ""
  podLabels: {}

# The Ingress and the HTTPRoute both take their host from settings.PEAT_PUBLIC_URL.
ingress:
  enabled: false
  className: ""
  tlsSecretName: ""
  annotations: {}
  # PEAT_INGRESS_*: commands over NATS, which are independent of the Ingress. An empty url disables them. Put
  # credentials in secretSettings. A networkPolicy.egress list must include the servers.
  nats:
    url: ""
    role: org-operator
    streamName: peat-gw-ctl
    streamReplicas: 1
    consumerPrefix: peat-gw
    maxDeliver: 5
    ackWaitSecs: 30
httpRoute:
  enabled: false
  parentRefs: []

networkPolicy:
  enabled: true
  # Sources allowed to reach the API, in addition to trustedProxy and the chart's own pods. Add Prometheus's namespace,
  # and an ipBlock for the clients of a load balancer or a node port.
  apiFrom:
    - podSelector: {}
  # Sources allowed to reach the mesh ports. If empty, all sources are allowed.
  meshFrom: []
  # If empty, egress is unrestricted. Otherwise the pods can reach only each other, DNS and the destinations in these
  # rules, which must include the Kubernetes API.
  egress: []

monitoring:
  serviceMonitor: false
  # The ServiceMonitor's scrape interval, such as 30s. If empty, Prometheus's default applies.
  interval: ""
  alerts: false
  dashboard: false
  # A token that can read metrics, as {name: my-secret, key: token}. Without it, alerts name no sinks or formations.
  tokenSecret: {}
  # Labels that Prometheus uses to select monitors and rules.
  labels: {}
  # The http(s) URL of your copy of docs/operations/monitoring.md. Each alert then links to one of its sections.
  runbookUrl: docs/operations/monitoring.md

# The UDS Core Package resource. See docs/operations/uds.md, and bundle/values.yaml for the matching values.
uds:
  enabled: false
  # Additional network.allow entries for the Package, for sinks and key providers.
  allow: []
  # Routes the mesh ports through Envoy Gateway. Requires UDS Core 1.9 and its component envoy-gateway.
  udpExpose:
    enabled: false
    # If empty, the component envoy-default-gateway provides the Gateway.
    gateway: ""
  # If false, the leader can dial only the mesh ports and the UDP ports in `allow`.
  udpEgressToAnyPort: true
  # UDS Core denies NodePort Services. Set this if the cluster has an Exemption for them.
  nodePortExemption: false

# A ConfigMap with PEM files of CAs that the gateway trusts in addition to the public ones, for identity providers,
# sinks and key providers that have no CA bundle of their own. With uds.enabled, it defaults to uds-trust-bundle.
trustBundle:
  configMap: ""

# A Job that runs `peat-gateway` with these arguments on one pod's volume. Requires replicas: 0.
maintenance:
  ordinal: 0
  args: []

# A Job that copies a single-node gateway's data into this cluster (see docs/operations/migrate.md).
import:
  # The old release's claim, such as peat-gateway-data. It is mounted read-only; scale the old Deployment to 0 first.
  claimName: ""
  # Or the old Postgres URL, as {name: my-secret, key: url}.
  postgresSecret: {}
  # The old PEAT_KEK, as {name: my-secret, key: peat-kek}.
  kekSecret: {}
  # Additional variables, such as the old PEAT_KMS_KEY_ARN or PEAT_VAULT_ADDR.
  env: []
  # Additional arguments, such as --dry-run.
  args: []
  # Defaults to `resources`. The Job holds the whole old store in memory.
  resources: {}

# The account of the gateway's pods. secretsJob has its own.
serviceAccount:
  # If false, the pods use the existing account `name`, and the chart binds its Role to it.
  create: true
  # Defaults to the prefix of the object names.
  name: ""
  # Only for an account that the chart creates. For AWS KMS: eks.amazonaws.com/role-arn.
  annotations: {}

# `required` schedules each pod on a separate Kubernetes node; `preferred` also works with fewer nodes than pods.
spread: required
# A podAntiAffinity replaces the rule from `spread`. A nodeAffinity also applies to Jobs and tests.
affinity: {}
# If empty, the pods are spread across zones if possible. labelSelector defaults to the gateway's pods.
topologySpreadConstraints: []
# Enough for 250 to 500 devices (see docs/operations/sizing.md). A request above its limit is lowered to it.
# A quarter of the memory limit, which must be at least 512Mi, is the budget unless PEAT_MESH_MEMORY_BUDGET_MIB is set.
resources:
  requests: {cpu: 1, memory: 2Gi}
  limits: {memory: 2Gi}
# Each accepts initialDelaySeconds, periodSeconds, timeoutSeconds and failureThreshold.
startupProbe: {}
livenessProbe: {}
readinessProbe: {}
podDisruptionBudget:
  enabled: true
  # Must leave a majority. With more than 1, don't drain machines while you scale.
  maxUnavailable: 1
  # AlwaysAllow lets a drain evict a pod that isn't ready. If empty, Kubernetes's default applies.
  unhealthyPodEvictionPolicy: ""
  annotations: {}
# The dnsConfig of every pod, such as {options: [{name: ndots, value: "2"}]}.
dnsConfig: {}
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
# Merged into the securityContext of the chart's containers, which forbids privilege escalation, has a read-only root
# file system and drops all capabilities.
securityContext: {}
# "[::]" listens on every IP family that the host has. 0.0.0.0 limits the API and the peer port to IPv4.
bindAddress: "[::]"
# Only for the gateway's pods, because an annotation may inject a sidecar. See jobs.podAnnotations.
podAnnotations: {}
# For every pod. Labels that the chart selects by are ignored.
podLabels: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""
# Environment variables that are not gateway settings, such as AWS_REGION or HTTPS_PROXY.
extraEnv: []
# ConfigMaps and Secrets whose keys become variables, as {secretRef: {name: my-secret}}. All other values take precedence.
envFrom: []
extraVolumes: []
extraVolumeMounts: []
# Sidecars and init containers of the gateway's pods. They can mount extraVolumes.
extraContainers: []
extraInitContainers: []
# Further objects of the release, as maps or strings. Each is rendered as a template.
extraObjects: []
