{{- if .Values.networkPolicy.enabled }}
# A rule without peers would let everybody in, so an empty list has no rule.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "tenure.fullname" . }}
  labels:
    {{- include "tenure.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "tenure.nodeLabels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    # Other nodes, commands run in their pods, and `helm test`.
    - from:
        - podSelector:
            matchLabels:
              {{- include "tenure.releaseLabels" . | nindent 14 }}
      ports:
        - port: 7101
          protocol: TCP
        - port: 7103
          protocol: TCP
    {{- with .Values.networkPolicy.smbServers }}
    - from:
        {{- toYaml . | nindent 8 }}
      ports:
        - port: 7101
          protocol: TCP
    {{- end }}
    {{- with .Values.networkPolicy.smbClients }}
    - from:
        {{- toYaml . | nindent 8 }}
      ports:
        - port: 4445
          protocol: TCP
        {{- if ($.Values.nfs).enabled }}
        - port: 2049
          protocol: TCP
        {{- end }}
        {{- range include "tenure.nfs3Ports" $ | fromYamlArray }}
        - port: {{ .port }}
          protocol: {{ .protocol }}
        {{- end }}
    {{- end }}
    {{- with .Values.networkPolicy.operators }}
    # Commands that only look ask every node on the port of SMB servers.
    - from:
        {{- toYaml . | nindent 8 }}
      ports:
        - port: 7101
          protocol: TCP
        - port: 7103
          protocol: TCP
    {{- end }}
    {{- with .Values.networkPolicy.metrics }}
    - from:
        {{- toYaml . | nindent 8 }}
      ports:
        - port: 7102
          protocol: TCP
    {{- end }}
{{- end }}
