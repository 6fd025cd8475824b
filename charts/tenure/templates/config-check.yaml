{{- $smb := ternary .Values.smb dict ((.Values.smb).enabled | default false) }}
{{- if or .Values.config $smb.config (.Values.nfs).config }}
# Reads the new configuration before any node restarts with it. It stays after a failure, because its log names the wrong key.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "tenure.fullname" . }}-config
  labels:
    {{- include "tenure.labels" . | nindent 4 }}
    app.kubernetes.io/component: config
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 0
  template:
    metadata:
      labels:
        {{- include "tenure.labels" . | nindent 8 }}
        app.kubernetes.io/component: config
    # The chart's own account and ConfigMaps do not exist before the installation.
    spec:
      {{- include "tenure.hookPod" . | nindent 6 }}
      containers:
        - name: check
          image: {{ include "tenure.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [sh, -c, 'printf "%s\n" "$CONFIG" | tenure serve --config /dev/stdin --print-config >/dev/null']
          env:
            - name: CONFIG
              {{- /* Kubernetes expands $(NAME) in a value, and reads $$ as $. */}}
              value: |
                {{- include "tenure.config" (list . 1) | replace "$" "$$" | nindent 16 }}
            - name: TENURE_CLUSTER
              value: {{ include "tenure.clusterName" . | quote }}
            - name: TENURE_MEMBERS
              value: {{ include "tenure.members" . | quote }}
            - name: TENURE_NODE
              value: n1
            - name: TENURE_ADVERTISE
              value: {{ include "tenure.fullname" . }}-1.{{ include "tenure.domain" . }}:7101
            {{- include "tenure.nodeVariables" . | nindent 12 }}
          securityContext:
            {{- toYaml .Values.securityContext | nindent 12 }}
          {{- with (.Values.catalogJob).resources }}
          resources:
            {{- toYaml . | nindent 12 }}
          {{- end }}
{{- end }}
