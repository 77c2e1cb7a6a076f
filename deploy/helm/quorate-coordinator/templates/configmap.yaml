# The image's entrypoint links these files into the home at each start.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ quote .Release.Name }}
  labels: {{ include "quorate-coordinator.labels" . }}
data:
  {{- if not .Values.invited }}
  founders: {{ join "\n" .Values.founders | quote }}
  {{- end }}
  coordinator.toml: |
    listen = "[::]:{{ .Values.port }}"
    metrics = "[::]:{{ .Values.metricsPort }}"
    roster = "cluster.bundle"
    {{- .Values.settings | nindent 4 }}
  {{- with .Values.witnesses }}
  witnesses.toml: {{ quote . }}
  {{- end }}
