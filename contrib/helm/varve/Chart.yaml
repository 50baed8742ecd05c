apiVersion: v2
name: varve
description: Database for metrics, keys and documents in one binary
type: application
# make release replaces both versions.
version: 0.0.0
appVersion: development
keywords: [metrics, monitoring, prometheus, redis]
