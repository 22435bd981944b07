{{- /* Both Secrets are generated once and then read back. Like the volumes that need them, they stay after `helm uninstall`. */}}
{{- if not .Values.keys.existingSecret }}
{{- $keys := (lookup "v1" "Secret" .Release.Namespace (print .Release.Name "-keys")).data }}
{{- if not $keys }}
  {{- /*
  Helm has no function that returns a public key, but a certificate contains it: an Ed25519 SubjectPublicKeyInfo is a fixed
  prefix and 32 bytes (RFC 8410).
  */}}
  {{- $private := genPrivateKey "ed25519" }}
  {{- $certificate := regexReplaceAll "-----.*-----|\n" (genSelfSignedCertWithKey "board" nil nil 1 $private).Cert "" | b64dec }}
  {{- $prefix := b64dec "MCowBQYDK2VwAyEA" }}
  {{- $info := print $prefix (splitList $prefix $certificate | last | trunc 32) }}
  {{- $public := printf "-----BEGIN PUBLIC KEY-----\n%s\n-----END PUBLIC KEY-----\n" (b64enc $info) }}
  {{- $keys = dict "private.pem" (b64enc $private) "public.pem" (b64enc $public) "secret" (randAlphaNum 64 | b64enc) }}
{{- end }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "board.metadata" (list $ "keys") | nindent 2 }}
  annotations: { helm.sh/resource-policy: keep }
data: {{- toYaml $keys | nindent 2 }}
{{- end }}

{{- if not .Values.passwords.existingSecret }}
{{- $passwords := (lookup "v1" "Secret" .Release.Namespace (print .Release.Name "-passwords")).data | default dict }}
{{- $users := list "postgres" "valkey" }}
{{- range $name, $service := .Values.services }}
  {{- if $service.database }}{{ $users = append $users $name }}{{ end }}
{{- end }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "board.metadata" (list $ "passwords") | nindent 2 }}
  annotations: { helm.sh/resource-policy: keep }
data:
  {{- range $users }}
  {{ . }}: {{ get $passwords . | default (randAlphaNum 32 | b64enc) }}
  {{- end }}
{{- end }}
