{{- /* board_cli.kubernetes says what the steps do. No pod waits for a hook. The Job of a failed one stays, with its log. */}}
{{- if not .Values.restoring }}
{{- range $step, $events := dict "before-upgrade" "pre-upgrade,pre-rollback" "after-upgrade" "post-upgrade,post-rollback" }}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "board.metadata" (list $ $step) | nindent 2 }}
  annotations:
    helm.sh/hook: {{ $events }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  ttlSecondsAfterFinished: 86400
  template:
    {{- include "board.commandPod" (list $ $step (list "data") (include "board.step" (list $ $step) | fromJsonArray)) | nindent 4 }}
      restartPolicy: Never
{{- end }}
{{- end }}
