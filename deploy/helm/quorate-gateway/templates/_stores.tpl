{{/* The doors that keep records, as JSON: each one's settings by its name. TOML has many ways to write a key,
     so the chart parses config, and matches no text. */}}
{{- define "quorate-gateway.keepers" -}}
{{- $config := fromToml .Values.config }}
{{- with $config.Error }}
{{- fail (print "config is not TOML: " .) }}
{{- end }}
{{- pick $config "kmip" "transit" | toJson }}
{{- end }}

{{/* Not empty if a door's settings name a database. */}}
{{- define "quorate-gateway.hasDatabase" -}}
{{ if contains "://" (toString .store) }}true{{ end }}
{{- end }}

{{/* Not empty if what is at this path outlasts the pod. The home and the Secrets are read-only. */}}
{{- define "quorate-gateway.lasts" -}}
{{- $path := ternary .path (print "/config/" .path) (isAbs .path) | clean }}
{{- if regexMatch (ternary `^/(client|secrets|state)(/|$)` `^/(client|secrets)(/|$)` (not (empty .claim))) $path }}true{{ end }}
{{- end }}

{{/* Refuses values with which a record would end with its pod, or a loss would pass for a first start. */}}
{{- define "quorate-gateway.checkStores" -}}
{{- $config := fromToml .Values.config }}
{{- $claim := .Values.stateClaim }}
{{- $state := $config.state | default "/state" }}
{{- $folders := pick $config "journal" }}
{{- range $door, $settings := include "quorate-gateway.keepers" . | fromJson }}
  {{- if include "quorate-gateway.hasDatabase" $settings }}
    {{- if regexMatch `://[^/@]*:.*@|[?&]password=` $settings.store }}
      {{- fail (printf "%s.store has a password, which the ConfigMap would show: use ?password_file=/secrets/NAME/KEY" $door) }}
    {{- end }}
  {{- else if $settings.store }}
    {{- $_ := set $folders (print $door ".store") $settings.store }}
  {{- else if eq $door "kmip" }}
    {{- fail "kmip.store is missing: name a postgres:// database, or set stateClaim and name a folder below /state" }}
  {{- else if not (and $.Values.sidecar (or $settings.socket (regexMatch `^(127\.|localhost:|\[::1\])` (toString $settings.listen)))) }}
    {{- /* A sidecar that only its own pod reaches may forget revocations with that pod. */}}
    {{- $_ := set $folders "transit.token_dir, with the revocations of tokens," ($settings.token_dir | default $state) }}
  {{- end }}
  {{- with $settings.kv_dir }}
    {{- $_ := set $folders "transit.kv_dir" . }}
  {{- end }}
  {{- if and $settings.create_store (not (and $claim (regexMatch `^/state(/|$)` (clean $state)))) }}
    {{- fail (printf "%s.create_store would hide a lost store from each new pod: remove it and run `quorate-gateway store create` once, or set stateClaim and keep the state in /state" $door) }}
  {{- end }}
  {{- if and (eq $door "kmip") (not (include "quorate-gateway.hasDatabase" $settings)) (not $.Values.sidecar) (gt (int $.Values.replicas) 1) }}
    {{- fail "only one gateway can use KMIP's folder: set replicas to 1, or make the store a postgres:// database" }}
  {{- end }}
{{- end }}
{{- range $setting, $path := $folders }}
  {{- if not (include "quorate-gateway.lasts" (dict "path" $path "claim" $claim)) }}
    {{- fail (printf "%s must outlast the pod: set stateClaim and put it below /state%s" $setting (ternary "" ", or make the store a postgres:// database" (eq $setting "journal"))) }}
  {{- end }}
{{- end }}
{{- end }}
