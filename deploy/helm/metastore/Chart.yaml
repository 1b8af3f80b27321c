apiVersion: v2
name: metastore
description: A replicated key-value store with a REST API and the etcd v3 API
type: application
version: 0.5.0
appVersion: "0.5.0"
kubeVersion: ">=1.25.0-0"
keywords: [key-value, raft, etcd]
