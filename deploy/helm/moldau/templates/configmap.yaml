apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "moldau.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "moldau.labels" . | nindent 4 }}
data:
  server.properties: | {{- include "moldau.properties" . | trim | nindent 4 }}
  {{- if eq (include "moldau.zoneSource" .) "node" }}
  read-zone.mjs: | {{- .Files.Get "files/read-zone.mjs" | trim | nindent 4 }}
  {{- end }}
