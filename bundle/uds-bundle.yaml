kind: UDSBundle
metadata:
  name: peat-gateway
  description: Replicated control plane for Peat meshes, for clusters that run UDS Core
  version: 0.2.0

packages:
  - name: peat-gateway
    path: ..
    ref: 0.2.0
    overrides:
      peat-gateway:
        peat-gateway:
          # docs/operations/uds.md lists the defaults.
          variables:
            - {name: REPLICAS, path: replicas, description: Number of gateway nodes}
            - {name: SPREAD, path: spread, description: Whether pods on separate Kubernetes nodes are preferred or required}
            - {name: RESOURCES, path: resources, description: CPU and memory of each pod}
            - {name: NODE_SELECTOR, path: nodeSelector, description: Labels of the Kubernetes nodes to run on}
            - {name: TOLERATIONS, path: tolerations, description: Tolerations of the pods}
            - {name: GUARD_ROLLOUTS, path: guardRollouts, description: Pause a rollout that would lose the quorum}

            - {name: STORAGE_CLASS, path: persistence.storageClass, description: Storage class for the data volumes}
            - {name: STORAGE_SIZE, path: persistence.size, description: Size of each data volume}
            - {name: BACKUP_CLAIM, path: backups.claimName, description: Existing claim for scheduled snapshots}
            - {name: BACKUP_URL, path: backups.url, description: Bucket for encrypted scheduled snapshots}
            - {name: BACKUP_CREDENTIALS_SECRET, path: backups.credentialsSecret, description: Secret with the bucket's access key}
            - {name: FILE_SINK_CLAIM, path: fileSinks.claimName, description: Existing claim for file sinks}
            - {name: EXTRA_VOLUMES, path: extraVolumes, description: Additional volumes}
            - {name: EXTRA_VOLUME_MOUNTS, path: extraVolumeMounts, description: Mounts of the additional volumes}
            - {name: MAINTENANCE, path: maintenance, description: A command to run on a stopped node's volume}

            - {name: SETTINGS, path: settings, description: Gateway settings by environment variable}
            - {name: SECRET_SETTINGS, path: secretSettings, description: Secrets that contain keys and tokens}
            - {name: ALLOW_NEW_CA, path: secretsJob.allowNewCA, description: Renew or replace the CA of the peers}
            - {name: EXTRA_ENV, path: extraEnv, description: Environment variables that are not gateway settings}
            - {name: SERVICE_ACCOUNT_ANNOTATIONS, path: serviceAccount.annotations, description: The IAM role for AWS KMS}

            - {name: MESH_FORMATIONS, path: mesh.formations, description: Number of UDP ports for formations}
            - {name: MESH_SHARED_PORT, path: mesh.sharedPort, description: One UDP port for many formations}
            - {name: MESH_ADVERTISE, path: mesh.advertise, description: Addresses advertised to devices}
            - {name: MESH_SERVICE_TYPE, path: mesh.service.type, description: Type of the Service that devices connect to}
            - {name: MESH_SERVICE_ANNOTATIONS, path: mesh.service.annotations, description: Settings of its load balancer}
            - {name: UDP_EXPOSE, path: uds.udpExpose.enabled, description: Route devices through Envoy Gateway}
            - {name: UDP_GATEWAY, path: uds.udpExpose.gateway, description: Your own Envoy Gateway in place of the default one}
            - {name: UDP_EGRESS_TO_ANY_PORT, path: uds.udpEgressToAnyPort, description: Let the leader dial devices on any port}
            - {name: NODE_PORT_EXEMPTION, path: uds.nodePortExemption, description: Whether an Exemption allows NodePort Services}
            - {name: NETWORK_ALLOW, path: uds.allow, description: Network rules for sinks and key providers}

            - {name: MONITORING_TOKEN_SECRET, path: monitoring.tokenSecret, description: Secret with the token that Prometheus uses}
            - {name: MONITORING_ALERTS, path: monitoring.alerts, description: Install the alert rules}
            - {name: MONITORING_DASHBOARD, path: monitoring.dashboard, description: Install the Grafana dashboard}
            - {name: MONITORING_RUNBOOK_URL, path: monitoring.runbookUrl, description: URL that alerts link to}
