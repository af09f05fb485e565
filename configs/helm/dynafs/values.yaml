# See dynafs/docs/operating/kubernetes.md.

image:
  # Required. No image is published: build the Dockerfile and push it to your registry.
  repository: ""
  # Default: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Required: a Secret with the keys cluster-secret and http-token.
existingSecret: ""

tls:
  # A Secret with tls.crt and tls.key. Required unless plainHttp is set.
  existingSecret: ""
  # Its key with the certificate authority, for the `dynafs` command in a pod.
  caKey: ca.crt
# Serve clients without TLS, behind an ingress or mesh that provides it. Authentication stays on.
plainHttp: false

encryption:
  # A Secret with the master key, for encryption at rest. Keep a copy: without the key, encrypted objects are lost.
  existingSecret: ""
  # Its key with the master key.
  masterKey: master-key
  # During a rotation: its key with the master key before.
  previousMasterKey: ""

# Pods beyond the founding members wait for `dynafs ring stage join`. Remove a pod from the ring before you scale down.
replicas: 3

# The first ring. Never change these after the installation: use `replicas` and `dynafs ring stage`.
founding:
  members: 3
  copies: 3

persistence:
  size: 100Gi
  # Empty: the default class. Prefer local disks, since dynafs replicates by itself.
  storageClass: ""

# Further settings by section, for example {s3: {domains: [s3.example.com]}}. No secrets: these become arguments.
settings: {}

# Before `helm upgrade` and `helm rollback`, a Job checks that the settings are valid and that no node is down.
upgradeCheck:
  skip: false
  # For example to keep out a sidecar that would never let the Job end.
  podAnnotations: {}

# After `helm install` and `helm upgrade`, a Job applies these. Each entry takes the settings in
# dynafs/docs/operating/apply.md, for example {photos: {versioning: enabled}, logs: {}}. An entry that is null is left out.
buckets: {}
policies: {}
groups: {}
# A new key needs existingSecret, the name of a Secret. Its key `secret`, or the one in secretKey, has the key's secret.
keys: {}
apply:
  # Also remove what these values omit, including keys that were made by commands and by users.
  prune: false
  podAnnotations: {}

service:
  type: ClusterIP
  # For NodePort and LoadBalancer. Local keeps the addresses of clients; Cluster replaces them with those of nodes.
  externalTrafficPolicy: Cluster
  annotations: {}
clusterDomain: cluster.local

antiAffinity:
  # Each pod is its own zone in the ring. With false, several replicas may end up on one machine.
  required: true
  topologyKey: kubernetes.io/hostname

resources:
  requests: {cpu: 500m, memory: 512Mi}
  limits: {memory: 1Gi}
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}
