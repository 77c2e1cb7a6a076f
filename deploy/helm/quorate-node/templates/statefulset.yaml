# A StatefulSet starts no second pod before the first has ended: an identity must run only once.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ quote .Release.Name }}
  labels: {{ include "quorate-node.labels" . }}
spec:
  replicas: 1
  serviceName: {{ quote .Release.Name }}
  # Under the default policy, an upgrade would not replace a pod that waits for its bundle.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{ include "quorate-node.labels" . }}
  template:
    metadata:
      labels: {{ include "quorate-node.labels" . }}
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
        - name: node
          image: {{ quote .Values.image }}
          command:
            - quorate-entrypoint
            {{- if .Values.standby }}
            - standby
            {{- else if .Values.invited }}
            - node-pod
            {{- else }}
            - node-pod
            - {{ print "--name=" (.Values.name | default .Release.Name) | quote }}
            - {{ print "--endpoint=" .Values.endpoint | quote }}
            - {{ print "--provider=" .Values.provider | quote }}
            - --home-jurisdiction={{ .Values.homeJurisdiction }}
            - --location={{ .Values.location }}
            - --kek-file=/secrets/kek
            {{- end }}
          env:
            - { name: QUORATE_HOME, value: /data }
            - { name: QUORATE_KEK_FILE, value: /secrets/kek }
          ports:
            - { name: quorate, containerPort: {{ .Values.port }} }
            - { name: metrics, containerPort: {{ .Values.metricsPort }} }
          # No port is open while the node waits for its bundle, which can take days.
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
            - { name: kek, mountPath: /secrets, readOnly: true }
            {{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        # A recovery opens a copy of the old store here, which must not stay on the machine's disk.
        - { name: quorate-tmp, emptyDir: { medium: Memory } }
        - { name: config, configMap: { name: {{ quote .Release.Name }} } }
        - { name: cluster, configMap: { name: {{ quote .Values.bundleConfigMap }}, optional: true } }
        - name: kek
          secret: { secretName: {{ quote .Values.kekSecret }}, items: [{ key: kek, path: kek }] }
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
