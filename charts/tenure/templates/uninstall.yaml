# Helm leaves the Jobs of hooks behind. At an uninstall, Jobs of the same names replace them and are deleted. They start no pod.
{{- range $name := list "catalog" "config" }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "tenure.fullname" $ }}-{{ $name }}
  labels:
    {{- include "tenure.labels" $ | nindent 4 }}
  annotations:
    helm.sh/hook: post-delete
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  completions: 0
  template:
    spec:
      restartPolicy: Never
      securityContext:
        {{- toYaml $.Values.podSecurityContext | nindent 8 }}
      containers:
        - name: none
          image: {{ include "tenure.image" $ }}
          securityContext:
            {{- toYaml $.Values.securityContext | nindent 12 }}
{{- end }}
