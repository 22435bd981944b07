{{- if not .Values.valkey.external.existingSecret }}
apiVersion: v1
kind: Service
metadata: {{- include "board.metadata" (list $ "valkey") | nindent 2 }}
spec:
  selector: {{- include "board.selector" (list $ "valkey") | nindent 4 }}
  ports: [{ name: valkey, port: 6379 }]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "board.metadata" (list $ "valkey") | nindent 2 }}
spec:
  serviceName: {{ .Release.Name }}-valkey
  replicas: 1
  # Its image has the board's tag, so every upgrade would restart the only Valkey. The operator chooses the time instead.
  updateStrategy: { type: OnDelete }
  selector:
    matchLabels: {{- include "board.selector" (list $ "valkey") | nindent 6 }}
  template:
    metadata:
      labels: {{- include "board.selector" (list $ "valkey") | nindent 8 }}
    spec:
      {{- include "board.pod" (list $ 1000) | nindent 6 }}
      containers:
        - name: valkey
          {{- include "board.container" (list $ "valkey") | nindent 10 }}
          command:
            - sh
            - -ec
            - |
              cd /data
              {{- .Files.Get "files/repair-aof.sh" | nindent 14 }}
              exec valkey-server - <<END
              requirepass $REDISCLI_AUTH
              dir /data
              appendonly yes
              appendfsync everysec
              save ""
              maxmemory {{ .Values.valkey.maxmemory }}
              maxmemory-policy noeviction
              END
          env:
            # valkey-cli logs in with this variable.
            - name: REDISCLI_AUTH
              valueFrom: {{ include "board.password" (list $ "valkey") }}
          ports: [{ name: valkey, containerPort: 6379 }]
          # Valkey listens while it still loads its files.
          startupProbe: { exec: { command: [valkey-cli, -e, dbsize] }, periodSeconds: 2, timeoutSeconds: 10, failureThreshold: 900 }
          # The probe adds the password of a changed Secret. The previous one stays valid, for the pods that still have it.
          readinessProbe:
            exec: { command: [sh, -ec, 'password=$(cat /password/valkey); printf ">%s" "$password" | valkey-cli -x acl setuser default'] }
            periodSeconds: 10
            timeoutSeconds: 10
          livenessProbe: { exec: { command: [valkey-cli, ping] }, periodSeconds: 30, timeoutSeconds: 20, failureThreshold: 4 }
          resources: {{ toJson .Values.valkey.resources }}
          volumeMounts: [{ name: data, mountPath: /data }, { name: password, mountPath: /password, readOnly: true }]
      volumes: [{{ include "board.passwordVolume" (list $ "valkey") }}]
  volumeClaimTemplates:
    - metadata: { name: data }
      spec: {{- include "board.claim" (list .Values.valkey.storage "ReadWriteOnce") | nindent 8 }}
{{- end }}
