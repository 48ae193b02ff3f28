apiVersion: v2
name: peat-gateway
description: Replicated control plane for Peat meshes
type: application
version: 0.2.0
appVersion: 0.2.0
kubeVersion: ">=1.28.0-0"
keywords: [peat, mesh, raft, cdc]
