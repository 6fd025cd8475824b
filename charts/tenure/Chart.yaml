apiVersion: v2
name: tenure
description: Tenure, a clustered file server for SMB and NFS
type: application
version: 0.1.0
appVersion: 0.1.0
# 1.28 is the first that labels the pods of a StatefulSet with their index, from which the chart makes node ids.
kubeVersion: ">=1.28.0-0"
keywords: [smb, nfs, file-server, storage, raft]
