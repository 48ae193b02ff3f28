kind: UDSBundle
metadata:
  name: peat-gateway
  description: The replicated gateway of Peat meshes, for a cluster that runs UDS Core
  version: 0.1.0

packages:
  - name: peat-gateway
    path: ..
    ref: 0.1.0
    overrides:
      peat-gateway:
        peat-gateway:
          variables:
            - {name: REPLICAS, path: replicas, description: How many gateway nodes run}
            - {name: STORAGE_CLASS, path: persistence.storageClass, description: The class of the nodes' volumes}
            - {name: MESH_SERVICE_TYPE, path: mesh.service.type, description: How devices reach the leader}
            - {name: MESH_ADVERTISE, path: mesh.advertise, description: The addresses that devices are told}
            - {name: NETWORK_ALLOW, path: uds.allow, description: Network rules for sinks and key providers}
