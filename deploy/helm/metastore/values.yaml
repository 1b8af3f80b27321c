# The guide to this chart is deploy/docs/helm.md in metastore's source tree.

# Number of members. Three tolerate one failure, and five tolerate two.
# Change it here, because `kubectl scale` does not remove these members.
replicaCount: 3

image:
  # Used if the repository names no registry. global.imageRegistry replaces both.
  registry: ""
  # No public registry hosts the image. Push it to your own registry, and name it here.
  repository: metastore
  # The default is the chart's appVersion.
  tag: ""
  # A digest, such as sha256:..., replaces the tag.
  digest: ""
  pullPolicy: IfNotPresent
# For example: [{name: registry-credentials}]
imagePullSecrets: []

# The storage engine: memory or rocksdb. Both keep every write on the volume.
storage: memory

# Each member sizes its store, caches and buffers from the memory limit, which must be at least
# 128Mi. The memory engine holds a little less than a third of the limit. Unless you set a memory
# request, Kubernetes reserves the whole limit.
resources:
  requests:
    cpu: 250m
  limits:
    memory: 1Gi

# Kubernetes does not allow an upgrade to change these values.
persistence:
  # If false, a member loses its data whenever its pod is deleted. Use that only for tests.
  enabled: true
  size: 8Gi
  # An empty name selects the default class, and "-" selects volumes without a class.
  storageClass: ""
  annotations: {}

# Whether pods that all have empty volumes may create a new cluster: true, false or auto.
# With auto, they may not once `helm upgrade` has found a ready pod, or if the release has had
# more pods, whose volumes might hold the data.
bootstrap: auto

logLevel: info
logFormat: text
# More options for metastore, for example: ["--history-retention=1h"]
# deploy/docs/zones.md shows how to give each member its own zone and leader priority.
extraArgs: []
# More environment variables, volumes and mounts for the members, in the format of a pod.
# They also apply to a restore from S3.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

# The Service for clients. Its endpoints are the ready members.
service:
  type: ClusterIP
  port: 9121
  ports:
    client: 2379
  annotations: {}
  loadBalancerSourceRanges: []
# If the chart is named etcd, by an alias or by nameOverride, the members also listen on this port,
# and the Service on service.ports.client. bitnami.yaml lists the other values of Bitnami's chart.
containerPorts:
  client: 2379
# Other host names that clients use, such as that of a load balancer. They are added to
# --allowed-hosts, and to the certificate from cert-manager.
extraHosts: []
clusterDomain: cluster.local

# The shared key with which the members authenticate each other and encrypt their connections.
clusterKey:
  # You can disable the key if tls.peer is enabled.
  enabled: true
  # A Secret with the entry cluster.key. If the name is empty, the chart generates a key.
  existingSecret: ""

# With a password or a Secret, a pod is not ready until authentication is enabled and the user root
# has that password. Removing these values does not disable authentication.
auth:
  rbac:
    rootPassword: ""
    existingSecret: ""
    # The default is etcd-root-password.
    existingSecretPasswordKey: ""

# A Job creates or updates these tenants. It needs auth.rbac. Removing a value removes no tenant.
tenants:
  # For example: {auto: true, quota: 512MiB, keys: 200000, leases: 10000}
  defaults: {}
  # By name. For example: {blue: {user: blue, quota: 1GiB}}. An entry may also have prefix, keys and
  # leases.
  declared: {}

# Each Secret needs the entries tls.crt, tls.key and ca.crt.
tls:
  client:
    enabled: false
    existingSecret: ""
    # If true, clients must present a certificate that the CA in ca.crt has signed.
    requireCertificate: false
  peer:
    enabled: false
    existingSecret: ""
  # cert-manager issues each certificate for which no Secret is named.
  certManager:
    enabled: false
    # For example: {kind: ClusterIssuer, name: internal}. If empty, the chart creates a private CA.
    issuerRef: {}
    duration: 2160h

backup:
  # Each member writes backups to S3, and archives its log there. Of the other values under backup,
  # only keep and keySecret apply to this.
  s3:
    # For example: s3://bucket/prod
    url: ""
    # Time between the full backups of a member.
    interval: 1h
    # The next four values also apply to a restore.
    # A Secret whose entries become environment variables: AWS_ACCESS_KEY_ID and
    # AWS_SECRET_ACCESS_KEY. Leave it empty to use the identity of serviceAccountName.
    credentialsSecret: ""
    region: ""
    # For a service other than Amazon S3, for example: https://minio.example.com:9000
    endpoint: ""
    # A Secret with the entry ca.crt, which replaces the public CAs.
    caSecret: ""
  # If true, a CronJob writes verified backups to a volume of its own.
  enabled: false
  schedule: "17 * * * *"
  timeZone: ""
  suspend: false
  # Number of backups to keep.
  keep: 24
  # Time after which a backup is canceled.
  activeDeadlineSeconds: 3000
  # A Secret with the entry backup.key. If it is named, backups are encrypted.
  keySecret: ""
  # With authentication, a user with the role root, and a Secret with the entry "password".
  # The default is root with the password of auth.rbac.
  user: ""
  passwordSecret: ""
  # A Secret with a client certificate, in the entries tls.crt and tls.key.
  certificateSecret: ""
  persistence:
    # If the name is empty, the chart creates a claim, which `helm uninstall` does not delete.
    existingClaim: ""
    size: 8Gi
    storageClass: ""
    accessModes: [ReadWriteOnce]
  resources:
    requests:
      cpu: 100m
      memory: 128Mi
    limits:
      memory: 512Mi

# Creates the cluster from a backup. It needs replicaCount 1 and an empty volume.
restore:
  # The path of the backup in the volume, or the s3:// URL of a prefix or of one backup. An encrypted
  # backup needs backup.keySecret.
  file: ""
  # From a prefix, the newest state is restored, unless one of these two values selects another.
  # The time has the form 2026-11-21T10:04:30Z.
  toTime: ""
  toRevision: ""
  # Selects a series of backups, if several clusters have written to the prefix.
  series: ""
  # The claim that holds the file. The default is the claim of the backup CronJob.
  existingClaim: ""

# A ServiceMonitor for the Prometheus operator.
serviceMonitor:
  enabled: false
  labels: {}
  interval: 15s
  scrapeTimeout: 10s
  relabelings: []
  metricRelabelings: []

podDisruptionBudget:
  enabled: true
  maxUnavailable: 1

# How strictly the members avoid each other: preferred, required or none. With required, a pod
# stays pending unless it gets a node or zone of its own.
antiAffinity:
  node: preferred
  zone: preferred
# A podAntiAffinity in this value replaces the rules of antiAffinity.
affinity: {}
topologySpreadConstraints: []
# These three values also apply to the Jobs.
nodeSelector: {}
tolerations: []
priorityClassName: ""

# The timing of the probes.
startupProbe:
  periodSeconds: 2
  timeoutSeconds: 2
  failureThreshold: 150
livenessProbe:
  periodSeconds: 10
  timeoutSeconds: 5
  failureThreshold: 6
readinessProbe:
  periodSeconds: 2
  timeoutSeconds: 2
  failureThreshold: 3

# Time for which a deleted pod keeps serving, so that the Service can stop sending clients to it.
# It has an effect on Kubernetes 1.30 and later.
shutdownDelaySeconds: 3
# A deleted pod that the quorum needs gives up by itself, after at most 600 election timeouts.
# Lowering replicaCount needs at least 120 seconds.
terminationGracePeriodSeconds: 660

# These meet the restricted Pod Security level. The image runs under any user id.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]

# An existing service account for all pods. They do not use the Kubernetes API, and get no token.
serviceAccountName: ""
# Labels for all objects.
commonLabels: {}
# Labels and annotations for the pods of the members.
podLabels: {}
podAnnotations: {}
# Labels and annotations for the pods of the Jobs.
jobPodLabels: {}
jobPodAnnotations: {}
nameOverride: ""
fullnameOverride: ""
