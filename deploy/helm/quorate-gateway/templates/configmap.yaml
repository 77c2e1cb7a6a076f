{{- include "quorate-gateway.checkStores" . }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "quorate-gateway.name" . | quote }}
  labels: {{ include "quorate-gateway.labels" . }}
data:
  gateway.toml: {{ quote .Values.config }}
