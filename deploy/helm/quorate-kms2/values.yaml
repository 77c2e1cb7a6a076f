# The image that deploy/Dockerfile makes. Required. Pulling it must not need a Secret.
image: ""
# The key under which the API servers encrypt.
key: kubernetes
# Earlier keys with the purpose decrypt whose data still opens although `key` wraps.
oldKeys: []
# The client's home on each machine, owned by root.
homeDir: /var/lib/quorate-kms2
# The folder for kms2.sock on each machine.
socketDir: /run/quorate-kms2
# The port for metrics and probes, on each machine's loopback address.
metricsPort: 7490
# An empty value matches any: kubeadm and Talos leave this label empty, and k3s and RKE2 set it to "true".
nodeSelector:
  node-role.kubernetes.io/control-plane: ""
resources:
  requests: { cpu: 10m, memory: 64Mi }
