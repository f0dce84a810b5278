# Operations: docs/reference/kubernetes.md.

# The image built from packaging/container, in a registry that the cluster can reach.
image: tidegate
imagePullPolicy: IfNotPresent
# An odd number. After the first install, a change also needs `tidegate cluster join` or `tidegate cluster remove`.
replicas: 3
# How long an upgrade waits after a pod is ready. A pod is ready before it has loaded its fleet state: set this above that time.
minReadySeconds: 0
clusterName: fleet
storage:
  size: 10Gi
  className: ""
# Required: a secret with tls.crt, tls.key and ca.crt, used by every listener. The certificate must name *.RELEASE.NAMESPACE.svc and the
# name that devices use, and allow both server and client authentication.
tlsSecret: ""
# Serve the status page and /metrics on port 7700. They need no token, so every pod that reaches the port can read them.
statusListener: false
console:
  # Serve the web console on port 7800 of the service RELEASE-console.
  enabled: false
  # Its address behind an ingress, e.g. https://tidegate.example. Leave it empty for `kubectl port-forward`.
  url: ""
resources:
  requests: {cpu: 250m, memory: 256Mi}
# Additional node settings, as environment variables: TIDEGATE_LOG_LEVEL: debug
settings: {}
# A secret that is mounted at /config, for files that settings name: TIDEGATE_AUTH_PROVIDERS: /config/providers.toml
configSecret: ""
