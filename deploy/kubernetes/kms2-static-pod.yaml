# The KMS v2 plugin as a static pod, for /etc/kubernetes/manifests on each control-plane machine.
# It needs the client's home in /var/lib/quorate-kms2, owned by root (docs/gateways/kubernetes.md).
apiVersion: v1
kind: Pod
metadata:
  name: quorate-kms2
  namespace: kube-system
spec:
  # The pod network and the cluster's DNS need the API server, which needs this plugin.
  hostNetwork: true
  dnsPolicy: Default
  priorityClassName: system-node-critical
  # The kubelet does not look the class up for a static pod, and would stop this one first at a shutdown.
  priority: 2000001000
  automountServiceAccountToken: false
  containers:
    - name: kms2
      image: registry.example/quorate:0.2.0 # deploy/Dockerfile makes it
      command:
        - quorate-gateway
        - kms2
        - --home=/var/lib/quorate-kms2
        - --socket=/run/quorate-kms2/kms2.sock
        - --key=kubernetes
        - --metrics-listen=127.0.0.1:7490
      # A restart does not bring a quorum back, so only readiness depends on the quorum.
      livenessProbe:
        httpGet: { host: 127.0.0.1, port: 7490, path: /healthz }
        timeoutSeconds: 5
        failureThreshold: 6
      readinessProbe:
        httpGet: { host: 127.0.0.1, port: 7490, path: /readyz }
      resources:
        requests: { cpu: 10m, memory: 64Mi }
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
      hostPath: { path: /var/lib/quorate-kms2, type: Directory }
    - name: socket
      hostPath: { path: /run/quorate-kms2, type: DirectoryOrCreate }
