# Gives each pod its name, also while it is not ready: nodes have to find each other before any of them can be.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "tenure.fullname" . }}-headless
  labels:
    {{- include "tenure.labels" . | nindent 4 }}
    app.kubernetes.io/component: nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "tenure.nodeLabels" . | nindent 4 }}
  ports:
    - name: grpc
      port: 7101
      targetPort: grpc
      protocol: TCP
    - name: http
      port: 7102
      targetPort: http
      protocol: TCP
    - name: admin
      port: 7103
      targetPort: admin
      protocol: TCP
---
# For SMB servers: the nodes that are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "tenure.fullname" . }}
  labels:
    {{- include "tenure.labels" . | nindent 4 }}
    app.kubernetes.io/component: smb-servers
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "tenure.nodeLabels" . | nindent 4 }}
  ports:
    - name: grpc
      port: 7101
      targetPort: grpc
      protocol: TCP
{{- if (.Values.smb).enabled }}
---
# For SMB clients: the nodes that are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "tenure.fullname" . }}-smb
  labels:
    {{- include "tenure.labels" . | nindent 4 }}
    app.kubernetes.io/component: smb-clients
  {{- with .Values.smb.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.smb.service.type }}
  {{- if ne .Values.smb.service.type "ClusterIP" }}
  # The nodes admit and limit clients by their addresses, which the default policy would replace with that of a host.
  externalTrafficPolicy: Local
  {{- end }}
  {{- if (.Values.nfs).enabled }}
  # An NFS session lives on one node, so all connections of a client have to reach that node.
  sessionAffinity: ClientIP
  {{- end }}
  selector:
    {{- include "tenure.nodeLabels" . | nindent 4 }}
  ports:
    - name: smb
      port: 445
      targetPort: smb
      protocol: TCP
    {{- if (.Values.nfs).enabled }}
    - name: nfs
      port: 2049
      targetPort: nfs
      protocol: TCP
    {{- end }}
    {{- range include "tenure.nfs3Ports" . | fromYamlArray }}
    - name: {{ .name }}
      port: {{ .port }}
      targetPort: {{ .name }}
      protocol: {{ .protocol }}
    {{- end }}
{{- end }}
