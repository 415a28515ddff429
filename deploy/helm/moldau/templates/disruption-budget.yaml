{{- /* A budget for the single broker of the local engine would either do nothing or block every drain. */ -}}
{{- if and (eq .Values.engine "cluster") .Values.cluster.disruptionBudget.enabled -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "moldau.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "moldau.labels" . | nindent 4 }}
spec:
  maxUnavailable: {{ .Values.cluster.disruptionBudget.maxUnavailable }}
  # Brokers store no records, so one that is not ready need not block a drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{- include "moldau.selector" . | nindent 6 }}
{{- end }}
