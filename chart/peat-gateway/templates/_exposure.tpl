{{/* Whether the clients to which the values expose the API can reach it. */}}

{{/* Whether two CIDRs have an address in common. Two IPv6 ranges are assumed to. */}}
{{- define "peat.overlaps" -}}
{{- $ipv4 := "^ *[0-9]+([.][0-9]+){3}/[0-9]+ *$" }}
{{- if and (regexMatch $ipv4 (first .)) (regexMatch $ipv4 (last .)) }}
{{- $addresses := list }}
{{- $prefix := 32 }}
{{- range . }}
{{- $numbers := regexFindAll "[0-9]+" . -1 }}
{{- $address := 0 }}
{{- range initial $numbers }}{{ $address = add (mul $address 256) (atoi .) }}{{ end }}
{{- $addresses = append $addresses $address }}
{{- $prefix = min $prefix (last $numbers | atoi) }}
{{- end }}
{{- $size := 1 }}
{{- range until (sub 32 $prefix | int) }}{{ $size = mul $size 2 }}{{ end }}
{{- if eq (div (first $addresses) $size) (div (last $addresses) $size) }}yes{{ end }}
{{- else if eq (contains ":" (first .)) (contains ":" (last .)) }}yes{{ end }}
{{- end }}

{{/* The CIDRs in networkPolicy.apiFrom, as JSON. */}}
{{- define "peat.allowedRanges" -}}
{{- $ranges := list }}
{{- range .Values.networkPolicy.apiFrom }}
{{- with (.ipBlock).cidr }}{{ $ranges = append $ranges . }}{{ end }}
{{- end }}
{{- toJson $ranges }}
{{- end }}

{{/*
Describes each way in which the API is exposed but blocked, as a JSON list. These are no errors, because another policy
may allow the clients, or the cluster may not enforce policies.
*/}}
{{- define "peat.blockedClients" -}}
{{- $found := list }}
{{- if .Values.networkPolicy.enabled }}
{{- $service := .Values.service }}
{{- $allowed := include "peat.allowedRanges" . | fromJsonArray }}
{{- $blocked := list }}
{{- range eq $service.type "LoadBalancer" | ternary $service.loadBalancerSourceRanges list }}
{{- $source := . }}
{{- $isAllowed := false }}
{{- range $allowed }}{{ $isAllowed = or $isAllowed (include "peat.overlaps" (list $source .)) }}{{ end }}
{{- if not $isAllowed }}{{ $blocked = append $blocked $source }}{{ end }}
{{- end }}
{{- $remedy := "as an ipBlock to networkPolicy.apiFrom (see docs/operations/kubernetes.md#admin-api-behind-a-load-balancer)" }}
{{- if and (ne $service.type "ClusterIP") (not $allowed) }}
{{- $found = append $found (printf "the API's Service has the type %s, but the network policy blocks all clients outside the cluster: add their addresses %s" $service.type $remedy) }}
{{- /* Otherwise the policy sees the machines' addresses, which the chart doesn't know. */}}
{{- else if and $blocked (eq (get $service "externalTrafficPolicy") "Local") }}
{{- $found = append $found (printf "the load balancer accepts clients from %s, but the network policy blocks them: add each range %s" (join ", " $blocked) $remedy) }}
{{- end }}

{{- $allowsOthers := or .Values.trustedProxy.namespace $allowed }}
{{- range .Values.networkPolicy.apiFrom }}{{ $allowsOthers = or $allowsOthers (hasKey . "namespaceSelector") }}{{ end }}
{{- if and (or .Values.ingress.enabled .Values.httpRoute.enabled) (not $allowsOthers) }}
{{- $found = append $found "the API has an ingress or a route, but the network policy blocks a controller in another namespace: select its pods with trustedProxy" }}
{{- end }}
{{- end }}
{{- toJson $found }}
{{- end }}
