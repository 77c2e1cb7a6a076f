# The image's entrypoint links these files into the home at each start.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ quote .Release.Name }}
  labels: {{ include "quorate-node.labels" . }}
data:
  {{- if not .Values.invited }}
  founders: {{ join "\n" .Values.founders | quote }}
  {{- end }}
  node.toml: |
    listen = "[::]:{{ .Values.port }}"
    metrics_listen = "[::]:{{ .Values.metricsPort }}"
    kek = { file = "/secrets/kek" }
    roster = "cluster.bundle"
    {{- .Values.settings | nindent 4 }}
  {{- with .Values.archive }}
  archive.toml: {{ quote . }}
  {{- end }}
