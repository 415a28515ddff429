{{- include "moldau.validate" . }}
{{- $name := include "moldau.name" . }}
{{- $isCluster := eq .Values.engine "cluster" }}
{{- $backup := .Values.local.backup }}
{{- $zoneSource := include "moldau.zoneSource" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "moldau.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-brokers
  replicas: {{ include "moldau.replicas" . }}
  # Brokers need no start order. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  {{- if $isCluster }}
  minReadySeconds: {{ .Values.cluster.minReadySeconds }}
  {{- end }}
  selector:
    matchLabels: {{- include "moldau.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "moldau.selector" . | nindent 8 }}
        {{- with .Values.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      annotations:
        checksum/config: {{ include "moldau.properties" . | sha256sum | quote }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      serviceAccountName: {{ include "moldau.serviceAccount" . }}
      automountServiceAccountToken: false
      # A Service named moldau or kafka would inject MOLDAU_* or KAFKA_* variables, which the broker reads.
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ add .Values.shutdownDelaySeconds 25 }}
      securityContext: {{- toYaml .Values.podSecurityContext | nindent 8 }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ quote . }}
        {{- end }}
      {{- end }}
      {{- range $key, $value := pick .Values "nodeSelector" "tolerations" "affinity" "priorityClassName" }}
      {{- if $value }}
      {{ $key }}: {{- toYaml $value | nindent 8 }}
      {{- end }}
      {{- end }}
      {{- if $isCluster }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: {{ .Values.cluster.zones.whenUnsatisfiable }}
          # Ignores the nodes of a failed zone, so that its brokers can start in the other zones.
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels: {{- include "moldau.selector" . | nindent 14 }}
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "moldau.selector" . | nindent 14 }}
      {{- end }}
      {{- if eq $zoneSource "node" }}
      initContainers:
        - name: read-zone
          image: {{ include "moldau.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command:
            - /opt/moldau/libexec/node
            - /etc/moldau/config/read-zone.mjs
            - /etc/moldau/config/server.properties
            - /etc/moldau/zoned-config/server.properties
          env:
            - name: NODE_NAME
              valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
            - name: NODE_EXTRA_CA_CERTS
              value: /etc/moldau/kubernetes/ca.crt
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext: {{- toYaml .Values.securityContext | nindent 12 }}
          volumeMounts:
            - { name: config, mountPath: /etc/moldau/config, readOnly: true }
            - { name: zoned-config, mountPath: /etc/moldau/zoned-config }
            - { name: kubernetes, mountPath: /etc/moldau/kubernetes, readOnly: true }
      {{- else if $backup.restore }}
      initContainers:
        - name: restore
          image: {{ include "moldau.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          # Leaves existing data alone, and continues an interrupted restore.
          command:
            - /bin/sh
            - -c
            - '[ -e "$0/metadata" ] && [ ! -e "$0/restoring" ] || exec /opt/moldau/bin/moldau restore --data "$0" "$@"'
            - /var/lib/moldau/data
          args:
            - {{ quote $backup.bucket }}
            {{- if ne $backup.restore "latest" }}
            - --at={{ $backup.restore }}
            {{- end }}
            {{- include "moldau.storeArgs" . | nindent 12 }}
          env:
            {{- include "moldau.s3Env" . | nindent 12 }}
            {{- with .Values.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          terminationMessagePolicy: FallbackToLogsOnError
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext: {{- toYaml .Values.securityContext | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/moldau }
            {{- if $backup.keySecret.name }}
            - { name: backup, mountPath: /etc/moldau/backup, readOnly: true }
            {{- end }}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      {{- end }}
      containers:
        - name: moldau
          image: {{ include "moldau.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [/opt/moldau/bin/moldau, serve]
          args:
            # A subdirectory, because the root of a volume belongs to root and can contain lost+found.
            - --data=/var/lib/moldau/data
            - --config=/etc/moldau/config/server.properties
            - --set=node.id=$(BROKER_ID)
            - --set=listeners={{ include "moldau.listeners" . }}
            - --set=advertised.listeners={{ include "moldau.advertisedListeners" . }}
            {{- $host := .Values.bindAddress }}
            {{- $host = contains ":" $host | ternary (printf "[%s]" $host) $host }}
            - --http={{ $host }}:{{ .Values.ports.http }}
            {{- if .Values.schemaRegistry.enabled }}
            - --schema-registry={{ $host }}:{{ .Values.ports.schemaRegistry }}
            {{- else }}
            - --schema-registry=off
            {{- end }}
            - --http-allow-host={{ $name }}.{{ include "moldau.domain" . }}
            {{- if not .Values.connect.enabled }}
            - --connect=off
            {{- else if .Values.connect.allowAnonymous }}
            - --connect=on
            {{- end }}
            {{- if .Values.connect.enabled }}
            - --collector={{ $host }}:{{ .Values.ports.collector }}
            {{- end }}
            {{- if or .Values.collector.trustedProxies .Values.collector.ingress.host }}
            - --collector-trusted-proxies={{ join "," .Values.collector.trustedProxies | default "private" }}
            {{- end }}
            {{- if .Values.connect.existingClaim }}
            - --connect-dir=/var/lib/moldau-connect
            {{- end }}
            - --log-level={{ .Values.logLevel }}
            {{- if $isCluster }}
            - --bucket={{ .Values.cluster.bucket }}
            - --lease={{ .Values.cluster.lease }}
            {{- end }}
            {{- with $backup.bucket }}
            - --backup={{ . }}
            {{- end }}
            {{- with $backup.retention }}
            - --backup-retention={{ . }}
            {{- end }}
            {{- include "moldau.storeArgs" . | nindent 12 }}
            {{- with .Values.local.standbyOf }}
            - --standby-of={{ . }}
            {{- end }}
            {{- if eq $zoneSource "podLabel" }}
            - --rack=$(ZONE)
            {{- end }}
            {{- if .Values.sasl.adminSecret.name }}
            - --admin-password-file=/etc/moldau/admin/password
            {{- end }}
            {{- with .Values.extraArgs }}{{ toYaml . | nindent 12 }}{{ end }}
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: POD_IP
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
            - name: NODE_IP
              valueFrom: { fieldRef: { fieldPath: status.hostIP } }
            - name: BROKER_ID
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']" } }
            {{- if eq $zoneSource "podLabel" }}
            - name: ZONE
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } }
            {{- end }}
            {{- if $isCluster }}
            - name: MOLDAU_CLUSTER
              valueFrom: { secretKeyRef: {{ toJson .Values.cluster.postgresSecret }} }
            {{- end }}
            {{- include "moldau.s3Env" . | nindent 12 }}
            {{- if and (not $isCluster) .Values.tls.secret .Values.tls.caKey }}
            # A primary and its standby verify each other.
            - name: NODE_EXTRA_CA_CERTS
              value: /etc/moldau/tls/{{ .Values.tls.caKey }}
            {{- end }}
            {{- with .Values.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          ports:
            - { name: internal, containerPort: {{ .Values.ports.internal }} }
            {{- if ne .Values.external.type "none" }}
            - { name: external, containerPort: {{ .Values.ports.external }} }
            {{- end }}
            - { name: http, containerPort: {{ .Values.ports.http }} }
            {{- if .Values.schemaRegistry.enabled }}
            - { name: schema-registry, containerPort: {{ .Values.ports.schemaRegistry }} }
            {{- end }}
            {{- if .Values.connect.enabled }}
            - { name: collector, containerPort: {{ .Values.ports.collector }} }
            {{- end }}
          {{- $scheme := empty .Values.tls.secret | ternary "HTTP" "HTTPS" }}
          # /healthz responds during recovery, so no probe restarts a broker whose recovery takes long.
          startupProbe:
            httpGet: { path: /healthz, port: http, scheme: {{ $scheme }} }
            {{- toYaml .Values.probes.startup | nindent 12 }}
          livenessProbe:
            httpGet: { path: /healthz, port: http, scheme: {{ $scheme }} }
            {{- toYaml .Values.probes.liveness | nindent 12 }}
          readinessProbe:
            httpGet: { path: /readyz, port: http, scheme: {{ $scheme }} }
            {{- toYaml .Values.probes.readiness | nindent 12 }}
          {{- with .Values.shutdownDelaySeconds }}
          lifecycle:
            preStop:
              sleep: { seconds: {{ . }} }
          {{- end }}
          terminationMessagePolicy: FallbackToLogsOnError
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext: {{- toYaml .Values.securityContext | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/moldau }
            - { name: tmp, mountPath: /tmp }
            {{- if .Values.connect.existingClaim }}
            - { name: connect, mountPath: /var/lib/moldau-connect }
            {{- end }}
            - name: {{ eq $zoneSource "node" | ternary "zoned-config" "config" }}
              mountPath: /etc/moldau/config
              readOnly: true
            {{- if .Values.tls.secret }}
            - { name: tls, mountPath: /etc/moldau/tls, readOnly: true }
            {{- end }}
            {{- if .Values.sasl.adminSecret.name }}
            - { name: admin, mountPath: /etc/moldau/admin, readOnly: true }
            {{- end }}
            {{- if $backup.keySecret.name }}
            - { name: backup, mountPath: /etc/moldau/backup, readOnly: true }
            {{- end }}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        - name: config
          configMap: { name: {{ $name }} }
        - name: tmp
          emptyDir: {}
        {{- with .Values.connect.existingClaim }}
        - name: connect
          persistentVolumeClaim: { claimName: {{ quote . }} }
        {{- end }}
        {{- if $isCluster }}
        # It holds only staged files and the identity of the process, and node.id restores the broker id.
        - name: data
          emptyDir: {}
        {{- else if .Values.local.existingClaim }}
        - name: data
          persistentVolumeClaim: { claimName: {{ quote .Values.local.existingClaim }} }
        {{- end }}
        {{- if eq $zoneSource "node" }}
        - name: zoned-config
          emptyDir: {}
        # Only the init container mounts the token.
        - name: kubernetes
          projected:
            sources:
              - serviceAccountToken: { path: token, expirationSeconds: 600 }
              - configMap: { name: kube-root-ca.crt }
        {{- end }}
        {{- with .Values.tls.secret }}
        - name: tls
          secret: { secretName: {{ quote . }}, defaultMode: 288 } # 0440
        {{- end }}
        {{- with .Values.sasl.adminSecret }}
        {{- if .name }}
        - name: admin
          secret:
            secretName: {{ quote .name }}
            defaultMode: 288 # 0440
            items: [{ key: {{ quote .key }}, path: password }]
        {{- end }}
        {{- end }}
        {{- if $backup.keySecret.name }}
        - name: backup
          secret:
            secretName: {{ quote $backup.keySecret.name }}
            defaultMode: 288 # 0440
            items: [{ key: {{ quote $backup.keySecret.key }}, path: key }]
        {{- end }}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
  {{- if not (or $isCluster .Values.local.existingClaim) }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.local.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: { storage: {{ .Values.local.size }} }
  {{- end }}
