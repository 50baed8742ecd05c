apiVersion: v2
name: varve
description: Database for metrics and key-value data that speaks Prometheus
type: application
# make release replaces both versions.
version: 0.0.0
appVersion: development
keywords: [metrics, monitoring, prometheus, redis]
