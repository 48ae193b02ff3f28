{{/* The claim templates. They are immutable, so the values of every release must keep rendering the same ones. */}}

{{/* The claim templates of the installed StatefulSet by name, as JSON. */}}
{{- define "peat.installedClaims" -}}
{{- $claims := dict }}
{{- range lookup "apps/v1" "StatefulSet" .Release.Namespace (include "peat.name" .) | dig "spec" "volumeClaimTemplates" list }}
{{- $_ := set $claims .metadata.name . }}
{{- end }}
{{- toJson $claims }}
{{- end }}

{{- define "peat.globalStorageClass" -}}
{{- $class := get (.Values.global | default dict) "storageClass" }}
{{- if kindIs "string" $class }}{{ $class }}{{ end }}
{{- end }}

{{/*
A claim's storageClassName, as a JSON map that may be empty. Arguments: the root context, the claim's name and its own class.

A parent chart may have set global.storageClass before this chart read it. It therefore applies only if the StatefulSet is
known to be new, which can't be known without cluster access.
*/}}
{{- define "peat.storageClass" -}}
{{- $root := first . }}
{{- $global := include "peat.globalStorageClass" $root }}
{{- /* Other charts write "-" for volumes without a class. */}}
{{- $fromGlobal := empty $global | ternary dict (dict "storageClassName" (eq $global "-" | ternary "" $global)) }}
{{- $installed := get (include "peat.installedClaims" $root | fromJson) (index . 1) }}
{{- if last . }}
{{- toJson (dict "storageClassName" (last .)) }}
{{- else if $installed }}
{{- toJson (pick $installed.spec "storageClassName") }}
{{- else if or $root.Values.persistence.forceGlobalStorageClass (and $global (include "peat.seesCluster" $root)) }}
{{- toJson $fromGlobal }}
{{- else }}
{{- toJson dict }}
{{- end }}
{{- end }}

{{- define "peat.claimTemplates" -}}
{{- $data := .Values.persistence }}
{{- $claims := dict "data" $data }}
{{- with .Values.fileSinks }}
{{- if .size }}{{ $_ := set $claims "sinks" (dict "size" .size "storageClass" (.storageClass | default $data.storageClass)) }}{{ end }}
{{- end }}
{{- range $name, $claim := $claims }}
- apiVersion: v1
  kind: PersistentVolumeClaim
  metadata:
    name: {{ $name }}
    {{- with $data.labels }}
    labels: {{ toJson . }}
    {{- end }}
    {{- with $data.annotations }}
    annotations: {{ toJson . }}
    {{- end }}
  spec:
    accessModes: [ReadWriteOnce]
    {{- with include "peat.storageClass" (list $ $name $claim.storageClass) | fromJson }}
    {{- toYaml . | nindent 4 }}
    {{- else }}
    {{- if include "peat.globalStorageClass" $ }}
    # global.storageClass is not applied, because this may be an existing release: see docs/reference/kubernetes.md#storage-class.
    {{- end }}
    {{- end }}
    resources:
      requests: {storage: {{ quote $claim.size }}}
{{- end }}
{{- end }}

{{/* Explains a change that Kubernetes would reject with a list of the StatefulSet's mutable fields. */}}
{{- define "peat.claimGuard" -}}
{{- $installed := include "peat.installedClaims" . | fromJson }}
{{- if $installed }}
{{- $wanted := include "peat.claimTemplates" . | fromYamlArray }}
{{- $orphan := printf "`kubectl --namespace %s delete statefulset %s --cascade=orphan`, which leaves the pods running" .Release.Namespace (include "peat.name" .) }}
{{- if ne (len $wanted) (len $installed) }}
{{- fail (printf "Kubernetes can't add or remove a StatefulSet's volumes, as this change to fileSinks.size would: first run %s" $orphan) }}
{{- end }}
{{- range $claim := $wanted }}
{{- $was := get $installed $claim.metadata.name }}
{{- $group := eq $claim.metadata.name "data" | ternary "persistence" "fileSinks" }}
{{- $sizeBefore := $was.spec.resources.requests.storage }}
{{- $size := $claim.spec.resources.requests.storage }}
{{- $growth := subf (include "peat.quantity" $size) (include "peat.quantity" $sizeBefore) }}
{{- if gt $growth 0.0 }}
{{- fail (printf "%s.size grows from %s to %s, but Kubernetes can't change a StatefulSet's volumes: first expand the claims, and run %s. See docs/operations/kubernetes.md#grow-the-volumes" $group $sizeBefore $size $orphan) }}
{{- else if lt $growth 0.0 }}
{{- fail (printf "%s.size is %s, but volumes can't shrink: set it to %s" $group $size $sizeBefore) }}
{{- end }}
{{- $changed := "" }}
{{- if ne (get $claim.spec "storageClassName") (get $was.spec "storageClassName") }}{{ $changed = printf "%s.storageClass" $group }}{{ end }}
{{- /* An admission webhook may have added entries, so only those in the values are compared. */}}
{{- range $field := list "labels" "annotations" }}
{{- range $key, $value := get $claim.metadata $field | default dict }}
{{- if ne $value (dig $field $key "" $was.metadata) }}{{ $changed = printf "persistence.%s" $field }}{{ end }}
{{- end }}
{{- end }}
{{- with $changed }}
{{- fail (printf "%s has changed, but Kubernetes can't change a StatefulSet's volumes: restore the value, or, to apply it to new claims only, first run %s" . $orphan) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
