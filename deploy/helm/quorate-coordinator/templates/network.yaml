apiVersion: v1
kind: Service
metadata:
  name: {{ quote .Release.Name }}
  labels: {{ include "quorate-coordinator.labels" . }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  {{- if ne .Values.service.type "ClusterIP" }}
  # Limits by address and the network policy need the callers' own addresses.
  externalTrafficPolicy: Local
  {{- end }}
  {{- if .Values.invited }}
  # The relay of a founding runs in a pod that is not ready yet.
  publishNotReadyAddresses: true
  {{- end }}
  selector: {{ include "quorate-coordinator.labels" . }}
  ports:
    - { name: quorate, port: {{ splitList ":" .Values.endpoint | last | atoi }}, targetPort: quorate }
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ quote .Release.Name }}
  labels: {{ include "quorate-coordinator.labels" . }}
spec:
  podSelector:
    matchLabels: {{ include "quorate-coordinator.labels" . }}
  policyTypes: [Ingress]
  ingress:
    - { ports: [{ port: quorate }], from: {{ toJson .Values.networkPolicy.from }} }
    {{- with .Values.networkPolicy.metricsFrom }}
    - { ports: [{ port: metrics }], from: {{ toJson . }} }
    {{- end }}
{{- end }}
