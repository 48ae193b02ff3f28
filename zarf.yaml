kind: ZarfPackageConfig
metadata:
  name: peat-gateway
  description: Replicated control plane for Peat meshes, for UDS Core
  version: 0.1.0

variables:
  - name: DOMAIN
    description: The UDS Core domain; the gateway is served at peat.DOMAIN
    default: uds.dev

components:
  - name: peat-gateway
    required: true
    charts:
      - name: peat-gateway
        namespace: peat-gateway
        version: 0.1.0
        localPath: chart/peat-gateway
        valuesFiles:
          - bundle/values.yaml
    images:
      - peat-gateway:0.1.0
