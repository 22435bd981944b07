{{- /*
Creates databases and topics, and migrates. It is no hook: before an install its servers do not exist, and after one `--wait`
would first wait for the pods that wait for it. A Job cannot be changed, so each revision has its own.
*/}}
{{- $id := list .Release.Revision .Chart.Version .Values | toJson | sha256sum | trunc 8 }}
{{- $command := .Values.restoring | ternary (list "true") (include "board.step" (list $ "setup") | fromJsonArray) }}
apiVersion: batch/v1
kind: Job
metadata: {{- include "board.metadata" (list $ "setup" (print "setup-" $id)) | nindent 2 }}
spec:
  template:
    {{- include "board.commandPod" (list $ "setup" list $command) | nindent 4 }}
      restartPolicy: Never
      {{- if not .Values.postgresql.external.existingSecret }}
      initContainers:
        - name: databases
          image: {{ .Values.postgresql.image }}
          {{- include "board.restricted" . | nindent 10 }}
          resources: {{ toJson .Values.workerResources }}
          command: [bash, -ec, {{ .Files.Get "files/databases.sh" | quote }}]
          env:
            - { name: PGHOST, value: {{ .Release.Name }}-postgresql }
            - { name: PGUSER, value: postgres }
            - name: PGPASSWORD
              valueFrom: {{ include "board.password" (list $ "postgres") }}
            {{- range $name, $service := .Values.services }}
            {{- if $service.database }}
            - name: PASSWORD_OF_{{ replace "-" "_" $name }}
              valueFrom: {{ include "board.password" (list $ $name) }}
            {{- end }}
            {{- end }}
      {{- end }}
