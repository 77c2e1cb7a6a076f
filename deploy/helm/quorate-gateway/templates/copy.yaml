{{- /* An upgrade with --reuse-values has no storeCopy. */}}
{{- if (.Values.storeCopy).claim }}
{{- $config := fromToml .Values.config }}
{{- $databases := dict }}
{{- range $door, $settings := include "quorate-gateway.keepers" . | fromJson }}
{{- if not (include "quorate-gateway.hasDatabase" $settings) }}
{{- fail (printf "storeCopy copies only databases, and %s has a folder" $door) }}
{{- else if not (hasKey $databases $settings.store) }}
{{- $_ := set $databases $settings.store (dict "door" $door "key" (coalesce $settings.store_key $settings.wrap_key $settings.kv_key)) }}
{{- end }}
{{- end }}
{{- if not $databases }}
{{- fail "storeCopy has nothing to copy: no door in config has a store" }}
{{- end }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ print (include "quorate-gateway.name" . | trunc 47) "-copy" | quote }}
  labels: {{ include "quorate-gateway.labels" . }}
spec:
  schedule: {{ required "storeCopy.schedule is missing" .Values.storeCopy.schedule | quote }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # A job that hangs would keep all later ones from starting.
      activeDeadlineSeconds: 3600
      template:
        # With the gateway's labels, the Service and the disruption budget would count this pod.
        metadata:
          labels: { app.kubernetes.io/name: quorate-store-copy, app.kubernetes.io/instance: {{ include "quorate-gateway.name" . | quote }} }
          annotations: {{ toJson .Values.podAnnotations }}
        spec:
          restartPolicy: Never
          {{- include "quorate-gateway.podSettings" . | nindent 10 }}
          containers:
            {{- range $url, $database := $databases }}
            - name: {{ $database.door }}
              workingDir: /config
              command:
                - quorate-gateway
                - store
                - copy
                - {{ quote $url }}
                - --to=/copies/{{ $database.door }}.store
                - {{ print "--store-key=" (required (print $database.door ".store_key is missing") $database.key) | quote }}
                {{- range $name, $value := pick $config "home" "passphrase_file" "timeout_ms" }}
                - {{ print "--" (kebabcase $name) "=" $value | quote }}
                {{- end }}
                {{- range $config.coordinator }}
                - {{ print "--coordinator=" . | quote }}
                {{- end }}
                {{- if $config.direct }}
                - --direct
                {{- end }}
              {{- include "quorate-gateway.containerSettings" $ | indent 12 }}
                - { name: copies, mountPath: /copies }
            {{- end }}
          volumes:
            {{- /* The gateway's claim may be attached to another machine. */}}
            {{- include "quorate-gateway.volumes" (merge (dict "Values" (omit .Values "stateClaim")) (pick . "Release" "Chart")) | nindent 12 }}
            - { name: copies, persistentVolumeClaim: { claimName: {{ quote .Values.storeCopy.claim }} } }
{{- end }}
