{{/* The name of all objects. As a dependency, the chart must leave the release's name to its parent. */}}
{{- define "quorate-gateway.name" -}}
{{ .Release.Name }}{{ if not .Chart.IsRoot }}-{{ .Chart.Name }}{{ end }}
{{- end }}

{{- define "quorate-gateway.labels" -}}
{{ dict "app.kubernetes.io/name" "quorate-gateway" "app.kubernetes.io/instance" (include "quorate-gateway.name" .) | toJson }}
{{- end }}

{{/* An item for a pod's initContainers. It starts before the application and ends after it. It has no
     readiness probe, since a lost quorum would take the whole application out of its Service. */}}
{{- define "quorate-gateway.sidecar" -}}
{{ include "quorate-gateway.container" . }}
  restartPolicy: Always
{{- end }}

{{- define "quorate-gateway.podSettings" -}}
automountServiceAccountToken: {{ .Values.automountServiceAccountToken }}
enableServiceLinks: false
securityContext: {{ merge (dict "fsGroupChangePolicy" "OnRootMismatch") (.Values.podSecurityContext | default dict) | toJson }}
{{- range $key, $value := pick .Values "affinity" "imagePullSecrets" "nodeSelector" "priorityClassName" "serviceAccountName" "tolerations" }}
{{- with $value }}
{{ $key }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- end }}

{{- define "quorate-gateway.container" -}}
- name: quorate-gateway
  command:
    - quorate-gateway
    - run
    - --config=/config/gateway.toml
    - --metrics-listen=[::]:{{ .Values.metricsPort }}
  ports:
    - { name: {{ ternary "quorate-metrics" "metrics" (eq .Values.sidecar true) }}, containerPort: {{ .Values.metricsPort }} }
    {{- range $name, $port := .Values.ports }}
    - { name: {{ quote $name }}, containerPort: {{ $port }} }
    {{- end }}
  # This port opens once all doors listen.
  startupProbe:
    httpGet: { port: {{ .Values.metricsPort }}, path: /healthz }
    periodSeconds: 1
    timeoutSeconds: 5
    failureThreshold: 300
  livenessProbe:
    httpGet: { port: {{ .Values.metricsPort }}, path: /healthz }
    timeoutSeconds: 5
    failureThreshold: 6
  {{- include "quorate-gateway.containerSettings" . }}
{{- end }}

{{/* The end of a container that runs the gateway's program. Its last lines are items of volumeMounts. */}}
{{- define "quorate-gateway.containerSettings" }}
  image: {{ quote .Values.image }}
  env:
    # The gateway reads its configuration once, so a change must replace the pod.
    - { name: CONFIG_SHA256, value: {{ sha256sum .Values.config | quote }} }
    - { name: QUORATE_HOME, value: /client }
    - { name: QUORATE_STATE, value: /state }
  resources: {{ toJson .Values.resources }}
  securityContext:
    {{- range $key, $value := .Values.securityContext }}
    {{ $key }}: {{ toJson $value }}
    {{- end }}
    runAsNonRoot: true
    allowPrivilegeEscalation: false
    readOnlyRootFilesystem: true
    capabilities: { drop: [ALL] }
    seccompProfile: { type: RuntimeDefault }
  terminationMessagePolicy: FallbackToLogsOnError
  volumeMounts:
    - { name: quorate-config, mountPath: /config, readOnly: true }
    - { name: quorate-home, mountPath: /client, readOnly: true }
    - { name: quorate-state, mountPath: /state }
    - { name: quorate-sockets, mountPath: /run/quorate-gateway }
    {{- range $index, $name := .Values.secrets }}
    - { name: quorate-secret-{{ $index }}, mountPath: {{ print "/secrets/" $name | quote }}, readOnly: true }
    {{- end }}
{{- end }}

{{/* Items for a pod's volumes. An application mounts quorate-sockets and no other. */}}
{{- define "quorate-gateway.volumes" -}}
- { name: quorate-config, configMap: { name: {{ include "quorate-gateway.name" . | quote }} } }
- { name: quorate-home, projected: { sources: {{ toJson .Values.home }} } }
- { name: quorate-sockets, emptyDir: { medium: Memory, sizeLimit: 1Mi } }
{{- if .Values.stateClaim }}
- { name: quorate-state, persistentVolumeClaim: { claimName: {{ quote .Values.stateClaim }} } }
{{- else }}
- { name: quorate-state, emptyDir: {} }
{{- end }}
{{- range $index, $name := .Values.secrets }}
- { name: quorate-secret-{{ $index }}, secret: { secretName: {{ quote $name }} } }
{{- end }}
{{- end }}
