{{- if .Values.serviceAccount.create -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "moldau.serviceAccount" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "moldau.labels" . | nindent 4 }}
  {{- with .Values.serviceAccount.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
automountServiceAccountToken: false
{{- end }}
{{- if eq (include "moldau.zoneSource" .) "node" }}
{{- if eq (include "moldau.serviceAccount" .) "default" }}
{{- fail "Reading the zone from the node needs its own service account. Set serviceAccount.name or .create." }}
{{- end }}
{{- $role := printf "%s:%s:read-zone" .Release.Namespace (include "moldau.name" .) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ quote $role }}
  labels: {{- include "moldau.labels" . | nindent 4 }}
rules:
  - { apiGroups: [''], resources: [nodes], verbs: [get] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ quote $role }}
  labels: {{- include "moldau.labels" . | nindent 4 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ quote $role }} }
subjects:
  - kind: ServiceAccount
    name: {{ include "moldau.serviceAccount" . }}
    namespace: {{ .Release.Namespace | quote }}
{{- end }}
