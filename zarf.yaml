kind: ZarfPackageConfig
metadata:
  name: peat-gateway
  description: The replicated gateway of Peat meshes, for UDS Core
  version: 0.1.0

variables:
  - name: DOMAIN
    description: The domain of UDS Core; the gateway is served at peat.DOMAIN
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
