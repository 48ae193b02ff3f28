# The chart's values on UDS Core. Zarf fills in the domain.
uds:
  enabled: true

settings:
  PEAT_PUBLIC_URL: "https://peat.###ZARF_VAR_DOMAIN###"
  PEAT_OIDC_ISSUER_URL: "https://sso.###ZARF_VAR_DOMAIN###/realms/uds"
  PEAT_OIDC_CLIENT_ID: peat-gateway
  PEAT_OIDC_ADMIN_GROUP: /UDS Core/Admin
  # Istio encrypts every connection to the pods, also those of Prometheus.
  PEAT_ALLOW_PLAIN_HTTP: true

secretSettings:
  # The UDS operator makes this Secret when it has registered the client.
  PEAT_OIDC_CLIENT_SECRET: {name: peat-gateway-sso, key: secret}

tls:
  api:
    source: none

trustedProxy:
  namespace: istio-tenant-gateway
  podLabels: {app: tenant-ingressgateway}

# The UDS operator makes the network policies and the monitor from the Package.
networkPolicy:
  enabled: false
monitoring:
  alerts: true
  dashboard: true
