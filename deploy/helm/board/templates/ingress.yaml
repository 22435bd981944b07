{{- if .Values.ingress.enabled }}
{{- $host := (urlParse .Values.publicUrl).hostname | lower }}
# An Ingress cannot refuse a path, so it sends those that are not published to this Service, which has no pods.
apiVersion: v1
kind: Service
metadata: {{- include "board.metadata" (list $ "unpublished") | nindent 2 }}
spec:
  selector: {{- include "board.selector" (list $ "unpublished") | nindent 4 }}
  ports: [{ name: http, port: 8000 }]
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  {{- include "board.metadata" (list $ "web") | nindent 2 }}
  annotations: {{ toJson .Values.ingress.annotations }}
spec:
  {{- with .Values.ingress.className }}
  ingressClassName: {{ . }}
  {{- end }}
  {{- with .Values.ingress.tlsSecret }}
  tls: [{ hosts: [{{ $host }}], secretName: {{ . }} }]
  {{- end }}
  rules:
    - host: {{ $host }}
      http:
        paths:
          {{- /* Web forwards the routes that the services declare as public, and refuses the others. */}}
          {{- $unpublished := list "/livez" "/readyz" }}
          {{- range append $unpublished "/" }}
          - path: {{ . }}
            pathType: Prefix
            backend:
              service: { name: {{ $.Release.Name }}-{{ has . $unpublished | ternary "unpublished" "web" }}, port: { name: http } }
          {{- end }}
{{- end }}
