# values.schema.json rejects unknown keys. docs/operations/kubernetes.md has examples.

# For a parent chart that lists this one as a dependency with "condition: moldau.enabled".
enabled: true

# local: one broker on a persistent volume.
# cluster: several brokers that share PostgreSQL, and optionally an S3-compatible bucket.
# The engine of an installed release cannot be changed. To move its data to a cluster, install a new release
# with one replica, and with --move-from=HOST:PORT in extraArgs until "moldau move switch".
engine: local

image:
  # Required. No image is published yet, so build one and push it to your own registry.
  repository: ''
  # Default: the chart's appVersion.
  tag: ''
  # For example sha256:0123... It takes precedence over the tag.
  digest: ''
  pullPolicy: IfNotPresent
  # Names of image pull Secrets.
  pullSecrets: []

# Applies to the local engine only.
local:
  # Kubernetes rejects a change in an installed release. Expand the claim data-NAME-0 instead.
  size: 20Gi
  # Default: the cluster's default storage class.
  storageClass: ''
  # An existing PersistentVolumeClaim to use instead of a new one.
  existingClaim: ''
  backup:
    # s3://name/prefix (or gs://, az://). If it is set, the broker backs itself up continuously.
    bucket: ''
    # The Secret with the key that encrypts the backup. Required with SASL.
    keySecret:
      name: ''
      key: key
    # How far back a restore can go. Default: 7d.
    retention: ''
    # latest, or a time such as 2027-01-05T09:30Z. If the volume is empty, the pod first restores that point.
    restore: ''

# Applies to the cluster engine only.
cluster:
  # If a version needs a full restart, upgrade with 0, and scale up when all pods have stopped.
  replicas: 3
  # Required. The Secret with the PostgreSQL URL, postgres://user:password@host/database. The brokers
  # verify the server's certificate. For a private CA, mount its file with extraVolumes and extraVolumeMounts,
  # and add ?sslrootcert=PATH. For a server without TLS, add ?sslmode=disable.
  postgresSecret:
    name: ''
    key: url
  # Required with SASL. The Secret with the value of password.encoder.secret, which protects the passwords
  # that the brokers store in PostgreSQL. Keep a copy, because no broker starts without it afterwards.
  encoderSecret:
    name: ''
    key: key
  # s3://name/prefix (or gs://, az://). Without it, the records stay in PostgreSQL. An upgrade can add a
  # bucket, but cannot remove it.
  bucket: ''
  # How long a broker may be unresponsive before its partitions fail over.
  lease: 6s
  # How long a new pod waits before its broker starts. It must cover the time for which DNS or a load
  # balancer can still lead to the previous pod. CoreDNS usually caches an address for 30 seconds.
  startupDelaySeconds: 30
  # How long a restarted broker must be ready before a rolling update continues.
  minReadySeconds: 10
  disruptionBudget:
    enabled: true
    maxUnavailable: 1
  zones:
    # How a broker learns its zone, which becomes its rack.
    #   podLabel: from the label that Kubernetes 1.35 and later copies from the node to the pod.
    #   node: an init container reads the label of the node. This creates a ClusterRole that can get nodes.
    #   auto: podLabel on Kubernetes 1.35 and later, otherwise node.
    #   none: the brokers have no rack.
    source: auto
    # DoNotSchedule enforces an even spread over zones, and requires the zone label on the nodes.
    whenUnsatisfiable: ScheduleAnyway

# The object store of an s3:// URL in cluster.bucket or local.backup.bucket. For gs:// and az://, use the
# identity of the service account, or extraEnv.
s3:
  # The endpoint of S3-compatible storage other than Amazon S3.
  endpoint: ''
  region: ''
  # A Secret with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. Omit it to use the role of the
  # service account.
  credentialsSecret: ''

# Broker configs, such as num.partitions: 6. A password must be a placeholder of a config provider:
#   config.providers: env
#   config.providers.env.param.allowlist.pattern: TOKEN_KEY
#   delegation.token.secret.key: ${env:TOKEN_KEY}     with TOKEN_KEY in extraEnv
# A Job validates them before each upgrade, so the Secrets that the pods mount must exist by then. If a parent
# chart creates one in the same upgrade, pass --no-hooks once.
config: {}
logLevel: info

# The address that the listeners bind to. Use '::' in an IPv6 or dual-stack cluster.
bindAddress: 0.0.0.0
clusterDomain: cluster.local
# The chart creates no NetworkPolicy. If you add one, allow the internal port between the brokers. The http
# port has the console, the probes and the metrics.
ports:
  internal: 9092
  external: 9094
  http: 9080
  schemaRegistry: 8081
  collector: 9070

schemaRegistry:
  # Serves the schema registry on ports.schemaRegistry, with the TLS and the users of the brokers.
  enabled: true

connect:
  # Runs connectors in the brokers' pods. They may use a fifth of the memory limit.
  enabled: true
  # Also runs them without SASL, so that every client that can reach a broker can create one.
  allowAnonymous: false
  # A PersistentVolumeClaim for the connectors' files. In a cluster, it must be ReadWriteMany. Default: the
  # volume of the local engine. A cluster has no default, and rejects connectors that use local files.
  existingClaim: ''

# Every broker serves the collectors (connector.class: http) in plain HTTP, behind the Service NAME-collector.
collector:
  ingress:
    # A name such as clicks.shop.example. If it is set, the chart creates an Ingress for the Service.
    host: ''
    className: ''
    # A Secret with the certificate for the host.
    tlsSecret: ''
    annotations: {}
  # The proxies whose X-Forwarded-For header names the visitor: addresses, CIDR ranges or "private".
  # Default: private with an Ingress, and otherwise none. Behind a CDN, list its addresses and private.
  trustedProxies: []

project:
  # The text of a project file. If it is set, a Job applies it after each installation and upgrade:
  #   --set-file project.file=moldau.yaml
  # A rollback does not apply the earlier file.
  file: ''
  # The texts of the files that it names, by relative path:
  #   --set-file 'project.files.schemas/click\.avsc=schemas/click.avsc'
  files: {}
  # A Secret whose keys are the variables for ${env:NAME}. With SASL, every service needs a password from it.
  # Give the same value to the service's pods as MOLDAU_SASL_PASSWORD.
  secret: ''
  # How long the Job waits for the brokers.
  wait: 4m
  # Confirms changes that delete data or break an application, but only in this revision of the release.
  confirmRevision: 0

# By default, the chart creates a certificate and a password once, and never changes or deletes them. A tool
# that runs "helm template", such as Argo CD, would create new ones each time, so name your own Secrets there.
tls:
  # All listeners but that of the collectors use TLS.
  enabled: true
  # A Secret with tls.crt and tls.key. Default: NAME-certificate, which is valid only inside Kubernetes.
  secret: ''
  # The key of the CA certificate in it, or '' for a public CA. The project's Job and a move trust it.
  caKey: ca.crt

sasl:
  # Clients must authenticate, and ACLs are enforced.
  enabled: true
  # The Secret with the password of the super user "admin". Default: NAME-admin. The password is used to
  # create the user, and the project's Job logs in with it. To change it, run "moldau users set admin", and
  # replace the Secret too.
  adminSecret:
    name: ''
    key: password
  mechanisms: [SCRAM-SHA-512, SCRAM-SHA-256]
  # Super users in addition to admin, such as User:ops.
  superUsers: []

# Access from outside Kubernetes, through one Service for each broker.
external:
  # none, LoadBalancer, NodePort, or ClusterIP for a gateway of your own.
  type: none
  # The advertised host. {id} stands for the broker id, as in kafka-{id}.example.com. With NodePort, the
  # default is the IP address of the broker's node.
  host: ''
  # NodePort only. Broker N uses this port plus N. It must be a multiple of 10.
  firstNodePort: 30090
  # Annotations of each Service. {id} stands for the broker id.
  annotations: {}
  # LoadBalancer only.
  sourceRanges: []
  # Permits external access without tls.secret or SASL.
  allowInsecure: false

monitoring:
  # Labels by which the Prometheus Operator selects the ServiceMonitor and the PrometheusRule.
  labels: {}
  serviceMonitor:
    enabled: false
    interval: 30s
    # Required with SASL. A Secret with the keys username and password. The user must be allowed to describe
    # the cluster.
    credentialsSecret: ''
    # Applies with TLS. Default: verify the name of the bootstrap Service against ca.crt in tls.secret.
    tlsConfig: {}
  # The text of a Prometheus rule file. If it is set, the chart creates a PrometheusRule:
  #   --set-file monitoring.rules=deploy/prometheus/alerts.yml
  # Those rules cover every Moldau cluster that Prometheus scrapes, so install them with only one release.
  rules: ''
  # The JSON text of a dashboard. If it is set, the chart creates a ConfigMap for Grafana's sidecar:
  #   --set-file monitoring.dashboard=deploy/grafana/moldau.json
  dashboard: ''

# The broker derives its memory budget from the memory limit. See docs/operations/sizing.md.
# The console's SQL queries need a limit of at least 2Gi.
resources:
  requests:
    cpu: 1
    memory: 2Gi
  limits:
    memory: 2Gi

probes:
  startup: { periodSeconds: 2, timeoutSeconds: 2, failureThreshold: 60 }
  liveness: { periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6 }
  readiness: { periodSeconds: 5, timeoutSeconds: 5, failureThreshold: 3 }

# How long a terminating broker keeps serving before it receives SIGTERM, so that the bootstrap Service stops
# sending it new connections first. The grace period is 25 seconds longer.
shutdownDelaySeconds: 5

serviceAccount:
  create: true
  # Default: the name of the StatefulSet, or "default" if create is false.
  name: ''
  annotations: {}

# These defaults satisfy the "restricted" Pod Security Standard.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  # The default policy would make the broker's private files group-readable on every start.
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]

fullnameOverride: ''
podLabels: {}
podAnnotations: {}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ''
# Further flags of "moldau serve". For the console:
#   --http-allow-host=console.example   accepts that name, for an Ingress of your own to the http port
#   --console=read-only
#   --console-allow=anonymous           serves it without SASL, with full access for everyone who can reach it
extraArgs: []
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
