# What becomes of the values of Bitnami's etcd chart, versions 8 to 12. templates/_translate.tpl
# applies the first row that matches a value. An empty value counts as not set.
# An image.repository that ends in "etcd" counts as not set too, because parents have such defaults.

# These replace a value of this chart, or extend it if it is a list. The value false changes nothing.
renamed:
  auth.client.secureTransport: tls.client.enabled
  auth.client.existingSecret: tls.client.existingSecret
  auth.client.enableAuthentication: tls.client.requireCertificate
  global.imagePullSecrets: imagePullSecrets
  image.pullSecrets: imagePullSecrets
  pdb.maxUnavailable: podDisruptionBudget.maxUnavailable
  serviceAccount.name: serviceAccountName

# These are honored, but need more than another name.
converted: [auth.rbac, autoCompactionMode, autoCompactionRetention, containerSecurityContext,
  extraEnvVars, metrics.enabled, networkPolicy.allowExternal, networkPolicy.enabled,
  networkPolicy.extraIngress, networkPolicy.ingressNSMatchLabels, networkPolicy.ingressNSPodMatchLabels,
  pdb.create, podAntiAffinityPreset]

# In extraEnvVars, these become METASTORE_ variables. etcd's other variables are rejected.
variables: [ETCD_ELECTION_TIMEOUT, ETCD_HEARTBEAT_INTERVAL, ETCD_MAX_REQUEST_BYTES, ETCD_MAX_TXN_OPS,
  ETCD_QUOTA_BACKEND_BYTES, ETCD_SNAPSHOT_COUNT]

ignored: [
  # The members always authenticate each other and encrypt their connections, on port 9021.
  auth.peer.secureTransport, auth.peer.useAutoTLS, auth.peer.enableAuthentication,
  containerPorts.peer, service.peerPort, service.ports.peer,
  # metastore needs no such help.
  auth.token.enabled, defrag, image.debug, initialClusterState, initialClusterToken, kubeVersion,
  maxProcs, preUpgradeJob, removeMemberOnContainerTermination, startupProbe.enabled, usePasswordFiles,
  # The metrics always have a port of their own.
  metrics.useSeparateEndpoint,
  # These have no effect without disasterRecovery.enabled, which is rejected.
  disasterRecovery.cronjob, disasterRecovery.pvc,
  # APISIX keeps the settings of its client here.
  auth.tls]

# These are accepted only with the value shown.
fixed:
  auth.client.caFilename: ca.crt
  auth.client.certFilename: tls.crt
  auth.client.certKeyFilename: tls.key
  auth.token.type: simple
  livenessProbe.enabled: true
  networkPolicy.allowExternalEgress: true
  pdb.minAvailable: 51%
  podManagementPolicy: Parallel
  readinessProbe.enabled: true
  resourcesPreset: none
  updateStrategy.type: RollingUpdate

# Everything else in these values is rejected with the advice shown, unless it is false or in a
# section with "enabled: false".
rejected:
  use auth.rbac, tls or extraArgs: [auth]
  use extraArgs: [args, command, configuration, existingConfigmap, extraEnvVarsCM, extraEnvVarsSecret]
  use affinity: [nodeAffinityPreset, podAffinityPreset]
  use backup and restore: [disasterRecovery, startFromSnapshot]
  use podDisruptionBudget: [pdb]
  use podSecurityContext.fsGroup: [volumePermissions]
  use replicaCount: [statefulset]
  use serviceMonitor: [metrics]
  create that object yourself: [extraDeploy, networkPolicy, serviceAccount]
  remove it: [automountServiceAccountToken, commonAnnotations, customLivenessProbe, customReadinessProbe,
    customStartupProbe, diagnosticMode, extraVolumeClaimTemplates, hostAliases, initContainers,
    lifecycleHooks, namespaceOverride, persistentVolumeClaimRetentionPolicy, runtimeClassName,
    schedulerName, shareProcessNamespace, sidecars, updateStrategy]
