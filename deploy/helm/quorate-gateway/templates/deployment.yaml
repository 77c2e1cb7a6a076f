{{- if not .Values.sidecar }}
{{- $several := gt (int .Values.replicas) 1 }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "quorate-gateway.name" . | quote }}
  labels: {{ include "quorate-gateway.labels" . }}
spec:
  replicas: {{ .Values.replicas }}
  {{- if and .Values.stateClaim (not $several) }}
  strategy: { type: Recreate }
  {{- else }}
  strategy: { type: RollingUpdate, rollingUpdate: { maxUnavailable: 0, maxSurge: 1 } }
  {{- end }}
  selector:
    matchLabels: {{ include "quorate-gateway.labels" . }}
  template:
    metadata:
      labels: {{ include "quorate-gateway.labels" . }}
      annotations: {{ toJson .Values.podAnnotations }}
    spec:
      {{- include "quorate-gateway.podSettings" . | nindent 6 }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: { matchLabels: {{ include "quorate-gateway.labels" . }} }
      containers:
        {{- include "quorate-gateway.container" . | nindent 8 }}
          readinessProbe:
            httpGet: { port: metrics, path: {{ if .Values.readyWithoutQuorum }}/healthz{{ else }}/readyz{{ end }} }
            periodSeconds: 5
            timeoutSeconds: 5
          # Connections keep arriving until every machine knows that the pod has left the Service.
          lifecycle: { preStop: { exec: { command: [sleep, "5"] } } }
      volumes:
        {{- include "quorate-gateway.volumes" . | nindent 8 }}
{{- if $several }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "quorate-gateway.name" . | quote }}
  labels: {{ include "quorate-gateway.labels" . }}
spec:
  maxUnavailable: 1
  # Without a quorum no pod is ready, which must not keep a machine from being drained.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{ include "quorate-gateway.labels" . }}
{{- end }}
{{- end }}
