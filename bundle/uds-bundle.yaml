kind: UDSBundle
metadata:
  name: peat-gateway
  description: Replicated control plane for Peat meshes, for clusters that run UDS Core
  version: 0.1.0

packages:
  - name: peat-gateway
    path: ..
    ref: 0.1.0
    overrides:
      peat-gateway:
        peat-gateway:
          variables:
            - {name: REPLICAS, path: replicas, description: Number of gateway nodes}
            - {name: STORAGE_CLASS, path: persistence.storageClass, description: Storage class for the data volumes}
            - {name: MESH_SERVICE_TYPE, path: mesh.service.type, description: Type of the Service that devices connect to}
            - {name: MESH_ADVERTISE, path: mesh.advertise, description: Addresses advertised to devices}
            - {name: NETWORK_ALLOW, path: uds.allow, description: Network rules for sinks and key providers}
