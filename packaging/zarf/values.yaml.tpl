{{- /*
Builds the chart's values when Zarf deploys. Variables override the operator's values files, which override the defaults.

The result is built as data and printed as JSON, so a variable's text is never parsed as YAML. Zarf's errors quote the
expression that failed, so each message is built before `fail`.
*/}}
{{- /* Many Zarf clusters have a single node. */}}
{{- $defaults := dict "spread" "preferred" }}

{{- /* Each row has a variable, a chart value that it sets, and the conversion of its text. */}}
{{- $rows := list
  (list "REPLICAS" "replicas" "integer")
  (list "SPREAD" "spread" "text")
  (list "CPU" "resources.requests.cpu" "text")
  (list "MEMORY" "resources.requests.memory" "text")
  (list "MEMORY" "resources.limits.memory" "text")
  (list "STORAGE_CLASS" "persistence.storageClass" "text")
  (list "STORAGE_SIZE" "persistence.size" "text")
  (list "MESH_SERVICE_TYPE" "mesh.service.type" "text")
  (list "MESH_ADVERTISE" "mesh.advertise" "list")
  (list "MESH_FORMATIONS" "mesh.formations" "integer")
  (list "API_SERVICE_TYPE" "service.type" "text")
  (list "API_NODE_PORT" "service.nodePort" "integer")
  (list "API_TRAFFIC_POLICY" "service.externalTrafficPolicy" "text")
  (list "API_FROM" "networkPolicy.apiFrom" "sources")
  (list "API_NAMES" "tls.api.dnsNames" "list")
  (list "API_TLS_SECRET" "tls.api" "certificate")
  (list "PUBLIC_URL" "settings.PEAT_PUBLIC_URL" "text")
  (list "KEK_SECRET" "secretSettings.PEAT_KEK" "key")
  (list "BACKUP_CLAIM" "backups.claimName" "text")
  (list "BACKUP_URL" "backups.url" "text")
  (list "BACKUP_CREDENTIALS_SECRET" "backups.credentialsSecret" "text")
  (list "FILE_SINK_CLAIM" "fileSinks.claimName" "text")
  (list "TRUST_BUNDLE" "trustBundle.configMap" "text")
}}

{{- /* Zarf accepts any name, so a misspelled variable would have no effect. */}}
{{- $known := list "RESET" }}
{{- range $rows }}{{ $known = append $known (first .) }}{{ end }}
{{- $variables := dict }}
{{- range $name, $text := .Variables }}
  {{- if or (eq $name "INSTALLED_RELEASES") (eq $text "(unset)") }}{{ continue }}{{ end }}
  {{- if not (has $name $known) }}
    {{- $problem := printf "the package has no variable %s: use one of %s, or a values file" $name ($known | uniq | sortAlpha | join ", ") }}
    {{- fail $problem }}
  {{- end }}
  {{- if not (regexMatch `[^,\s]` $text) }}
    {{- $problem := printf "the variable %s is empty, or is a list, which Zarf can't read: remove it, or write one string with commas" $name }}
    {{- fail $problem }}
  {{- end }}
  {{- $_ := set $variables $name $text }}
{{- end }}

{{- $given := .Values | toJson | fromJson }}
{{- range $rows }}
  {{- $name := index . 0 }}
  {{- $conversion := index . 2 }}
  {{- if not (hasKey $variables $name) }}{{ continue }}{{ end }}
  {{- $value := get $variables $name }}
  {{- $items := regexFindAll `[^,\s]+` $value -1 }}
  {{- if eq $conversion "integer" }}
    {{- if not (regexMatch `^[0-9]{1,9}$` $value) }}
      {{- $problem := printf "the variable %s is %q: set it to a whole number" $name $value }}
      {{- fail $problem }}
    {{- end }}
    {{- $value = atoi $value }}
  {{- else if eq $conversion "list" }}
    {{- $value = $items }}
  {{- else if eq $conversion "sources" }}
    {{- /* The first source is the chart's default: the pods of the namespace. */}}
    {{- $value = list (dict "podSelector" dict) }}
    {{- range $items }}{{ $value = append $value (dict "ipBlock" (dict "cidr" .)) }}{{ end }}
  {{- else if eq $conversion "certificate" }}
    {{- $value = dict "source" "secret" "secretName" $value }}
  {{- else if eq $conversion "key" }}
    {{- $value = dict "name" $value "key" "kek" }}
  {{- end }}
  {{- range index . 1 | splitList "." | reverse }}{{ $value = dict . $value }}{{ end }}
  {{- $given = mergeOverwrite $given $value }}
{{- end }}

{{- /* The site's registry has only the package's image. */}}
{{- $given = mergeOverwrite $given (dict "image" (dict "repository" .Constants.IMAGE)) }}

{{- /* Adds to `.found` the path of each value in `.installed` that `.given` omits and `.defaults` doesn't restore. */}}
{{- define "omitted" }}
  {{- range $key, $value := .installed }}
    {{- $path := print $.prefix $key }}
    {{- if kindIs "map" $value }}
      {{- $inner := get $.given $key }}
      {{- /* A value that replaces the whole map, such as null, is explicit. */}}
      {{- if or (kindIs "map" $inner) (not (hasKey $.given $key)) }}
        {{- template "omitted" dict "installed" $value "given" ($inner | default dict) "defaults" dict "prefix" (print $path ".") "found" $.found }}
      {{- end }}
    {{- else if not (hasKey $.given $key) }}
      {{- $isDefault := and (hasKey $.defaults $key) (deepEqual $value (get $.defaults $key)) }}
      {{- if not $isDefault }}{{ $_ := set $.found $path true }}{{ end }}
    {{- end }}
  {{- end }}
{{- end }}

{{- /* Zarf keeps no values between deployments, so one from the wrong directory would undo the site's configuration. */}}
{{- $namespace := (index (index .Pkg.Components 0).Charts 0).Namespace }}
{{- $omitted := dict }}
{{- range index .Variables "INSTALLED_RELEASES" | default "" | splitList "\n" }}
  {{- if hasPrefix (print $namespace " ") . }}
    {{- $installed := trimPrefix $namespace . | mustFromJson | default dict }}
    {{- template "omitted" dict "installed" $installed "given" $given "defaults" $defaults "prefix" "" "found" $omitted }}
  {{- end }}
{{- end }}
{{- /* The first two are meant for a single deployment. */}}
{{- range $allowed := concat (list "maintenance" "secretsJob.allowNewCA") (regexFindAll `[^,\s]+` (get $variables "RESET") -1) }}
  {{- range keys $omitted }}
    {{- if hasPrefix (print $allowed ".") (print . ".") }}{{ $_ := unset $omitted . }}{{ end }}
  {{- end }}
{{- end }}
{{- with keys $omitted | sortAlpha | join "," }}
  {{- $problem := printf "this deployment omits values of the installed release, which was left unchanged: deploy from the directory with your zarf-config.toml, or return them to their defaults with --set-variables RESET=%s" . }}
  {{- fail $problem }}
{{- end }}

{{- mergeOverwrite $defaults $given | toJson }}
