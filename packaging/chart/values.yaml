# The names are those of Bitnami's chart for ZooKeeper. docs/kubernetes.md tells what differs.

nameOverride: zookeeper
fullnameOverride: ""
namespaceOverride: ""
clusterDomain: cluster.local
commonLabels: {}
commonAnnotations: {}
# More objects, as templates.
extraDeploy: []

global:
  imageRegistry: ""
  imagePullSecrets: []
  defaultStorageClass: ""
  storageClass: ""

image:
  registry: ""
  repository: grevy
  # The version of the chart, if not set.
  tag: ""
  digest: ""
  pullPolicy: IfNotPresent
  pullSecrets: []
  debug: false

# Number of servers: 1, 3 or 5. Servers join and leave the ensemble by themselves when this changes.
replicaCount: 1
# myid of the first pod.
minServerId: 1

auth:
  # SASL DIGEST-MD5 for clients.
  client:
    enabled: false
    clientUser: ""
    clientPassword: ""
    # Users and passwords, between commas.
    serverUsers: ""
    serverPasswords: ""
    # A secret with client-password and server-password.
    existingSecret: ""
  # The same between servers.
  quorum:
    enabled: false
    learnerUser: ""
    learnerPassword: ""
    serverUsers: ""
    serverPasswords: ""
    # A secret with quorum-learner-password and quorum-server-password.
    existingSecret: ""
  # The user `super`, with whose password servers join the ensemble.
  super:
    # A secret with super-password. Without it, the chart makes one with a random password.
    existingSecret: ""

tickTime: 2000
initLimit: 10
syncLimit: 5
preAllocSize: 65536
snapCount: 100000
maxClientCnxns: 60
maxSessionTimeout: 40000
fourlwCommandsWhitelist: srvr, mntr, ruok
listenOnAllIPs: false
autopurge:
  snapRetainCount: 10
  purgeInterval: 1
# ERROR, WARN, INFO, DEBUG or TRACE.
logLevel: INFO
# -D settings; options for a JVM are ignored.
jvmFlags: ""
# Has no effect: there is no heap.
heapSize: 1024
# A folder for the transaction log, on a volume of its own.
dataLogDir: ""
# A whole zoo.cfg. Then the pods do not join by themselves.
configuration: ""
existingConfigmap: ""

extraEnvVars: []
extraEnvVarsCM: ""
extraEnvVarsSecret: ""
command: []
args: []

containerPorts:
  client: 2181
  tls: 3181
  follower: 2888
  election: 3888
  adminServer: 8080
  metrics: 9141

livenessProbe:
  enabled: true
  initialDelaySeconds: 30
  periodSeconds: 10
  timeoutSeconds: 5
  failureThreshold: 6
  successThreshold: 1
readinessProbe:
  enabled: true
  initialDelaySeconds: 1
  periodSeconds: 2
  timeoutSeconds: 5
  failureThreshold: 3
  successThreshold: 1
# A server answers once it has read its data, which may take long. It has an hour.
startupProbe:
  enabled: true
  initialDelaySeconds: 0
  periodSeconds: 2
  timeoutSeconds: 1
  failureThreshold: 1800
  successThreshold: 1
customLivenessProbe: {}
customReadinessProbe: {}
customStartupProbe: {}
# Without these, a pod stops only once the others can do without it, or after a minute.
lifecycleHooks: {}
terminationGracePeriodSeconds: 120

resources: {}
# For the short jobs that take votes away before the number of pods falls. A ResourceQuota may demand these.
jobResources: {}
podSecurityContext:
  enabled: true
  fsGroup: 1001
containerSecurityContext:
  enabled: true
  runAsUser: 1001
  runAsGroup: 1001
  runAsNonRoot: true
  readOnlyRootFilesystem: true
  allowPrivilegeEscalation: false
  privileged: false
  capabilities:
    drop: [ALL]
  seccompProfile:
    type: RuntimeDefault

automountServiceAccountToken: false
hostAliases: []
podLabels: {}
podAnnotations: {}
# soft or hard: keep the pods on different nodes.
podAntiAffinityPreset: soft
affinity: {}
nodeSelector: {}
tolerations: []
topologySpreadConstraints: []
# With OrderedReady, several servers cannot start again once all pods are gone.
podManagementPolicy: Parallel
priorityClassName: ""
schedulerName: ""
updateStrategy:
  type: RollingUpdate
  rollingUpdate: {}
extraVolumes: []
extraVolumeMounts: []
sidecars: []
initContainers: []

pdb:
  create: true
  minAvailable: ""
  maxUnavailable: 1

service:
  type: ClusterIP
  ports:
    client: 2181
    tls: 3181
    follower: 2888
    election: 3888
  nodePorts:
    client: ""
    tls: ""
  disableBaseClientPort: false
  sessionAffinity: None
  clusterIP: ""
  loadBalancerIP: ""
  loadBalancerSourceRanges: []
  externalTrafficPolicy: Cluster
  annotations: {}
  extraPorts: []
  headless:
    annotations: {}
    servicenameOverride: ""

networkPolicy:
  enabled: true
  # If false, clients need the label <name of the service>-client: "true". The admin port always needs
  # <name of the service>-admin: "true".
  allowExternal: true
  # Clients in other namespaces, if allowExternal is false: labels of the namespaces, and of the pods there.
  ingressNSMatchLabels: {}
  ingressNSPodMatchLabels: {}
  # More rules.
  extraIngress: []

serviceAccount:
  create: true
  name: ""
  automountServiceAccountToken: false
  annotations: {}

persistence:
  enabled: true
  existingClaim: ""
  storageClass: ""
  accessModes: [ReadWriteOnce]
  size: 8Gi
  annotations: {}
  labels: {}
  selector: {}
  dataLogDir:
    size: 8Gi
    existingClaim: ""
    selector: {}

metrics:
  enabled: false
  service:
    type: ClusterIP
    port: 9141
    annotations:
      prometheus.io/scrape: "true"
      prometheus.io/port: "{{ .Values.metrics.service.port }}"
      prometheus.io/path: /metrics
  serviceMonitor:
    enabled: false
    namespace: ""
    interval: ""
    scrapeTimeout: ""
    additionalLabels: {}
    selector: {}
    relabelings: []
    metricRelabelings: []
  prometheusRule:
    enabled: false
    namespace: ""
    additionalLabels: {}
    rules: []

tls:
  client:
    enabled: false
    # none, want or need: whether clients show a certificate.
    auth: none
    # Makes an authority and a certificate.
    autoGenerated: false
    # A secret with key store and trust store (JKS, PKCS12 or PEM), or with tls.crt, tls.key and ca.crt.
    existingSecret: ""
    existingSecretKeystoreKey: keystore.jks
    existingSecretTruststoreKey: truststore.jks
    keystorePassword: ""
    truststorePassword: ""
    # A secret with both passwords, and their keys in it.
    passwordsSecretName: ""
    passwordsSecretKeystoreKey: keystore-password
    passwordsSecretTruststoreKey: truststore-password
  quorum:
    enabled: false
    auth: need
    autoGenerated: false
    existingSecret: ""
    existingSecretKeystoreKey: keystore.jks
    existingSecretTruststoreKey: truststore.jks
    keystorePassword: ""
    truststorePassword: ""
    passwordsSecretName: ""
    passwordsSecretKeystoreKey: keystore-password
    passwordsSecretTruststoreKey: truststore-password
