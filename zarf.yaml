kind: ZarfPackageConfig
metadata:
  name: peat-gateway
  description: Replicated control plane for Peat meshes, for UDS Core
  version: 0.2.0

# `zarf package create --set IMAGE=…` takes a line of a release's images.txt. See docs/operations/uds.md.
constants:
  - name: IMAGE
    description: The gateway's image, by its signed digest
    value: "###ZARF_PKG_TMPL_IMAGE###"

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
        version: 0.2.0
        localPath: chart/peat-gateway
        valuesFiles:
          - bundle/values.yaml
    images:
      - "###ZARF_PKG_TMPL_IMAGE###"
    actions:
      onDeploy:
        after:
          # The pods can be ready although the operator has failed to create routes, monitors or the trust bundle.
          - description: Wait for the UDS operator
            maxTotalSeconds: 300
            wait:
              cluster:
                kind: packages.uds.dev
                name: peat-gateway
                namespace: peat-gateway
                condition: "{.status.phase}=Ready"
