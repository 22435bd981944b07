{{- if .Values.networkPolicy.enabled }}
{{- $release := dict "matchLabels" (dict "app.kubernetes.io/name" "board" "app.kubernetes.io/instance" .Release.Name) }}
# Brokers, PostgreSQL and Valkey accept only the pods of this release. Outgoing connections are not restricted.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "board.metadata" (list $ "network") | nindent 2 }}
spec:
  podSelector: {{ toJson $release }}
  policyTypes: [Ingress]
  ingress:
    - from: [{ podSelector: {{ toJson $release }} }]
    {{- with .Values.networkPolicy.httpFrom }}
    - ports: [{ port: 8000 }]
      from: {{ toJson . }}
    {{- end }}
    {{- with .Values.networkPolicy.metricsFrom }}
    - ports: [{ port: metrics }]
      from: {{ toJson . }}
    {{- end }}
{{- if not .Values.networkPolicy.httpFrom }}
---
# Web serves the pages and the whole REST API. The other services' ports also have routes that are not meant for visitors.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "board.metadata" (list $ "web") | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "board.selector" (list $ "web") | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: 8000 }]
{{- end }}
{{- end }}
