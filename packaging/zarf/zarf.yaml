kind: ZarfPackageConfig
metadata:
  name: peat-gateway-standalone
  description: Replicated control plane for Peat meshes, for clusters without UDS Core
  version: 0.2.0

# `zarf package create --set IMAGE=…` takes a line of a release's images.txt. See docs/operations/zarf.md.
constants:
  - name: IMAGE
    description: The gateway's image, by its signed digest
    value: "###ZARF_PKG_TMPL_IMAGE###"

# values.yaml.tpl turns these into chart values. The default isn't empty, because Zarf reads a list in its config file
# as an empty string, which must be reported instead of ignored.
variables:
  - name: REPLICAS
    description: Number of gateway nodes
    default: (unset)
  - name: SPREAD
    description: Whether pods on separate Kubernetes nodes are preferred or required
    default: (unset)
  - name: CPU
    description: CPU request of each pod
    default: (unset)
  - name: MEMORY
    description: Memory request and limit of each pod
    default: (unset)
  - name: STORAGE_CLASS
    description: Storage class of the data volumes
    default: (unset)
  - name: STORAGE_SIZE
    description: Size of each data volume
    default: (unset)
  - name: MESH_SERVICE_TYPE
    description: Type of the Service that devices connect to
    default: (unset)
  - name: MESH_ADVERTISE
    description: Addresses advertised to devices, separated by commas
    default: (unset)
  - name: MESH_FORMATIONS
    description: Number of UDP ports for formations
    default: (unset)
  - name: API_SERVICE_TYPE
    description: Type of the Service for the API and the admin UI
    default: (unset)
  - name: API_NODE_PORT
    description: Node port of that Service
    default: (unset)
  - name: API_TRAFFIC_POLICY
    description: External traffic policy of that Service
    default: (unset)
  - name: API_FROM
    description: CIDRs that may reach the API, separated by commas
    default: (unset)
  - name: API_NAMES
    description: Additional DNS names in the API's certificate, separated by commas
    default: (unset)
  - name: API_TLS_SECRET
    description: Existing Secret with the API's certificate
    default: (unset)
  - name: PUBLIC_URL
    description: URL at which users reach the API
    default: (unset)
  - name: KEK_SECRET
    description: Existing Secret whose entry `kek` is the encryption key
    default: (unset)
  - name: BACKUP_CLAIM
    description: Existing claim for scheduled snapshots
    default: (unset)
  - name: BACKUP_URL
    description: Bucket for encrypted scheduled snapshots
    default: (unset)
  - name: BACKUP_CREDENTIALS_SECRET
    description: Existing Secret with the bucket's access key
    default: (unset)
  - name: FILE_SINK_CLAIM
    description: Existing claim for file sinks
    default: (unset)
  - name: TRUST_BUNDLE
    description: Existing ConfigMap with additional CAs to trust
    default: (unset)
  - name: RESET
    description: Chart values of the installed release that may return to their defaults, separated by commas
    default: (unset)

components:
  - name: peat-gateway
    required: true
    charts:
      - name: peat-gateway
        namespace: peat-gateway
        version: 0.2.0
        localPath: ../../chart/peat-gateway
        templatedValuesFiles:
          - values.yaml.tpl
    images:
      - "###ZARF_PKG_TMPL_IMAGE###"
    actions:
      onDeploy:
        before:
          # An action can't see `--namespace`, so this prints a line for each release: its namespace and its values.
          - description: Read the values of the installed release
            mute: true
            cmd: |
              releases=$(./zarf tools helm list --all-namespaces --filter '^peat-gateway$' --no-headers)
              echo "$releases" | while read -r name namespace _; do
                [ -n "$name" ] || continue
                values=$(./zarf tools helm get values "$name" --namespace "$namespace" --output json)
                printf '%s %s\n' "$namespace" "$values"
              done
            setVariables:
              - name: INSTALLED_RELEASES
                sensitive: true

  # `--flavor fips` adds `-fips` to the file's name. The package keeps its name, so either variant upgrades the other.
  - name: fips
    description: The image is the FIPS build
    required: true
    only:
      flavor: fips
    actions:
      onCreate:
        before:
          - description: Check that the image is the FIPS build
            env:
              - "IMAGE=###ZARF_PKG_TMPL_IMAGE###"
            cmd: |
              name=${IMAGE%@*}
              case ${name##*/} in
              *:*fips*) ;;
              *) echo "the tag of $IMAGE lacks 'fips': set IMAGE to a line of images-fips.txt" >&2 && exit 1 ;;
              esac
