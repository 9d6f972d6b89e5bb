apiVersion: v2
name: parley
description: Parley's control plane, and one region with its etcd, cells and edges
type: application
version: 0.4.0
appVersion: "0.4.0"
kubeVersion: ">=1.30.0-0"
