# A StatefulSet starts no second pod before the first has ended: an identity must run only once.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ quote .Release.Name }}
  labels: {{ include "quorate-coordinator.labels" . }}
spec:
  replicas: 1
  serviceName: {{ quote .Release.Name }}
  # Under the default policy, an upgrade would not replace a pod that waits for its bundle.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{ include "quorate-coordinator.labels" . }}
  template:
    metadata:
      labels: {{ include "quorate-coordinator.labels" . }}
      {{- $checksum := include (print .Template.BasePath "/configmap.yaml") . | sha256sum }}
      annotations: {{ merge (dict "checksum/config" $checksum) (.Values.podAnnotations | default dict) | toJson }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # By default the kubelet would open the home's files to the group at every start.
      securityContext: {{ merge (dict "fsGroupChangePolicy" "OnRootMismatch") (.Values.podSecurityContext | default dict) | toJson }}
      {{- range $key, $value := pick .Values "affinity" "imagePullSecrets" "nodeSelector" "priorityClassName" "tolerations" }}
      {{- with $value }}
      {{ $key }}: {{ toJson . }}
      {{- end }}
      {{- end }}
      containers:
        - name: coordinator
          image: {{ quote .Values.image }}
          command:
            - quorate-entrypoint
            - coordinator-pod
            {{- if not .Values.invited }}
            - {{ print "--name=" (.Values.name | default .Release.Name) | quote }}
            - {{ print "--endpoint=" .Values.endpoint | quote }}
            {{- end }}
          env:
            - { name: QUORATE_HOME, value: /data }
            - { name: QUORATE_JOIN_LISTEN, value: "[::]:{{ .Values.port }}" }
          ports:
            - { name: quorate, containerPort: {{ .Values.port }} }
            - { name: metrics, containerPort: {{ .Values.metricsPort }} }
          # No port is open while the coordinator waits for its bundle, which can take days.
          startupProbe:
            httpGet: { port: metrics, path: /healthz }
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 100000000
          readinessProbe:
            httpGet: { port: metrics, path: /healthz }
            timeoutSeconds: 5
          livenessProbe:
            httpGet: { port: metrics, path: /healthz }
            timeoutSeconds: 5
            failureThreshold: 12
          resources: {{ toJson .Values.resources }}
          securityContext:
            runAsNonRoot: true
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
            seccompProfile: { type: RuntimeDefault }
          terminationMessagePolicy: FallbackToLogsOnError
          {{- $mounted := list }}
          {{- range .Values.extraVolumeMounts }}
          {{- $mounted = append $mounted .mountPath }}
          {{- end }}
          volumeMounts:
            - { name: data, mountPath: /data }
            {{- if not (has "/tmp" $mounted) }}
            - { name: quorate-tmp, mountPath: /tmp }
            {{- end }}
            - { name: config, mountPath: /config, readOnly: true }
            - { name: cluster, mountPath: /cluster, readOnly: true }
            {{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        - { name: quorate-tmp, emptyDir: { medium: Memory } }
        - { name: config, configMap: { name: {{ quote .Release.Name }} } }
        - { name: cluster, configMap: { name: {{ quote .Values.bundleConfigMap }}, optional: true } }
        {{- range .Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources: { requests: { storage: {{ quote .Values.storage.size }} } }
