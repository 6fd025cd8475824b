apiVersion: v1
kind: Pod
metadata:
  name: {{ include "tenure.fullname" . }}-test
  labels:
    {{- include "tenure.labels" . | nindent 4 }}
    app.kubernetes.io/component: test
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  restartPolicy: Never
  serviceAccountName: {{ include "tenure.serviceAccountName" . }}
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext:
    {{- toYaml .Values.podSecurityContext | nindent 4 }}
  {{- with .Values.imagePullSecrets }}
  imagePullSecrets:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  containers:
    - name: status
      image: {{ include "tenure.image" . }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      # Through the service that SMB servers use.
      command: [tenure, status, --expect-voters, {{ .Values.replicas | quote }}, --endpoint, "{{ include "tenure.fullname" . }}:7101", --timeout, 30s]
      securityContext:
        {{- toYaml .Values.securityContext | nindent 8 }}
      {{- if ne .Values.tls.mode "none" }}
      env:
        - name: TENURE_TLS
          value: /etc/tenure/operator
      volumeMounts:
        - name: operator
          mountPath: /etc/tenure/operator
          readOnly: true
      {{- end }}
  {{- if ne .Values.tls.mode "none" }}
  volumes:
    - name: operator
      secret:
        secretName: {{ include "tenure.operatorSecret" . }}
        defaultMode: 0440
  {{- end }}
