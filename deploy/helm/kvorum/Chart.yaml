apiVersion: v2
name: kvorum
description: A Raft-replicated key-value store that keeps what it acknowledged.
type: application
# `make generate` copies both versions from service/kvorum/version.py.
version: 0.18.0-dev
# The kvorum version, and the default of image.tag.
appVersion: "0.18.0-dev"
# 1.27: unhealthyPodEvictionPolicy and persistentVolumeClaimRetentionPolicy are on by default.
# "-0" allows the pre-release versions of managed clusters, such as v1.30.4-eks-a1b2c3.
kubeVersion: ">=1.27.0-0"
keywords:
  - raft
  - consensus
  - key-value
  - coordination
  - database
maintainers:
  - name: kvorum
annotations:
  category: Database
  licenses: Apache-2.0
