apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: {{ quote .Release.Name }}
spec:
  selector:
    matchLabels: &labels
      app.kubernetes.io/name: quorate-kms2
      app.kubernetes.io/instance: {{ quote .Release.Name }}
  template:
    metadata:
      labels: *labels
    spec:
      {{- with .Values.nodeSelector }}
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
              - matchExpressions:
                  {{- range $key, $value := . }}
                  {{- if eq (toString $value) "" }}
                  - { key: {{ quote $key }}, operator: Exists }
                  {{- else }}
                  - { key: {{ quote $key }}, operator: In, values: [{{ quote $value }}] }
                  {{- end }}
                  {{- end }}
      {{- end }}
      tolerations: [{ operator: Exists }]
      # The pod network and the cluster's DNS need the API server, which needs this plugin.
      hostNetwork: true
      dnsPolicy: Default
      priorityClassName: system-node-critical
      automountServiceAccountToken: false
      containers:
        - name: kms2
          image: {{ required "set image to the one that deploy/Dockerfile makes" .Values.image | quote }}
          command:
            - quorate-gateway
            - kms2
            - --home=/var/lib/quorate-kms2
            - --socket=/run/quorate-kms2/kms2.sock
            - --key={{ .Values.key }}
            {{- range .Values.oldKeys }}
            - --old-key={{ . }}
            {{- end }}
            - --metrics-listen=127.0.0.1:{{ .Values.metricsPort }}
          # A restart does not bring a quorum back, so only readiness depends on the quorum.
          livenessProbe:
            httpGet: { host: 127.0.0.1, port: {{ .Values.metricsPort }}, path: /healthz }
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { host: 127.0.0.1, port: {{ .Values.metricsPort }}, path: /readyz }
          resources: {{ toJson .Values.resources }}
          securityContext:
            runAsUser: 0 # the kubelet creates the socket's folder for root
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
            seccompProfile: { type: RuntimeDefault }
          volumeMounts:
            - { name: home, mountPath: /var/lib/quorate-kms2 }
            - { name: socket, mountPath: /run/quorate-kms2 }
      volumes:
        # The identity cannot be a Secret: the API server needs it to read Secrets.
        - name: home
          hostPath: { path: {{ quote .Values.homeDir }}, type: Directory }
        - name: socket
          hostPath: { path: {{ quote .Values.socketDir }}, type: DirectoryOrCreate }
