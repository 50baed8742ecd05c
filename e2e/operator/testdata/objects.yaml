# Objects in the forms that charts and operators write, against the cluster of cluster.go.
# A name that begins with "trusted-" needs a trusted namespace, and "invalid-" is refused in any.
kind: ServiceMonitor
metadata: {name: plain, namespace: shop}
spec:
  selector: {matchLabels: {app.kubernetes.io/name: storefront}}
  namespaceSelector: {matchNames: [shop]}
  jobLabel: app.kubernetes.io/name
  endpoints: [{port: metrics, interval: 30s, scrapeTimeout: 30s}]
---
kind: ServiceMonitor
metadata: {name: unset-values, namespace: shop}
spec:
  jobLabel: null
  scrapeClass: null
  targetLabels: []
  sampleLimit: 0
  selector: {matchLabels: {app: web}, matchExpressions: null}
  namespaceSelector: {}
  endpoints:
    - {port: metrics, path: "", interval: "", scrapeTimeout: "", honorLabels: null, relabelings: null, metricRelabelings: [], params: {}}
---
kind: ServiceMonitor
metadata: {name: from-go-types, namespace: shop, creationTimestamp: null}
spec:
  selector: {matchLabels: {app: db}}
  endpoints:
    - port: metrics
      scheme: HTTPS
      bearerTokenSecret: {key: "", name: ""}
      tlsConfig: {ca: {}, cert: {}, insecureSkipVerify: true}
      followRedirects: true
      enableHttp2: false
      proxyFromEnvironment: false
status: {}
---
kind: ServiceMonitor
metadata: {name: target-port, namespace: shop}
spec:
  selector: {matchExpressions: [{key: app, operator: In, values: [web, batch]}, {key: ignore, operator: DoesNotExist}]}
  targetLabels: [team]
  podTargetLabels: [app.kubernetes.io/name]
  endpoints: [{targetPort: 9090}, {targetPort: http-envoy-prom, path: /stats/prometheus}]
---
kind: ServiceMonitor
metadata: {name: labels-of-endpoints, namespace: shop}
spec:
  selector: {}
  attachMetadata: {node: true}
  endpoints:
    - relabelings:
        - {action: keep, sourceLabels: [__meta_kubernetes_endpoints_name, __meta_kubernetes_endpoint_port_name], regex: web;metrics}
        - {action: replace, sourceLabels: [__meta_kubernetes_endpoint_node_name], targetLabel: instance}
        - {action: replace, sourceLabels: [__meta_kubernetes_node_label_zone], targetLabel: zone}
---
kind: ServiceMonitor
metadata: {name: labels-of-slices, namespace: shop}
spec:
  serviceDiscoveryRole: EndpointSlice
  selector: {matchLabels: {app: web}}
  endpoints:
    - port: metrics
      relabelings: [{action: Keep, sourceLabels: [__meta_kubernetes_endpointslice_endpoint_conditions_ready], regex: "true"}]
---
kind: ServiceMonitor
metadata: {name: prober, namespace: shop}
spec:
  selector: {matchLabels: {app: web}}
  endpoints:
    - port: http
      path: /probe
      params: {module: [http_2xx], target: ["https://example.org/?a=b"]}
      relabelings: [{sourceLabels: [__param_target], targetLabel: instance}]
      metricRelabelings: [{sourceLabels: [instance], targetLabel: target, replacement: home}, {targetLabel: pod, replacement: ""}]
---
kind: ServiceMonitor
metadata: {name: trusted-kubelet, namespace: shop}
spec:
  selector: {matchLabels: {app: kubelet}}
  namespaceSelector: {matchNames: [monitoring]}
  endpoints:
    - port: metrics
      scheme: https
      honorLabels: true
      trackTimestampsStaleness: true
      bearerTokenFile: /var/run/secrets/kubernetes.io/serviceaccount/token
      tlsConfig: {caFile: /var/run/secrets/kubernetes.io/serviceaccount/ca.crt, insecureSkipVerify: true}
      relabelings: [{action: replace, sourceLabels: [__metrics_path__], targetLabel: metrics_path}]
---
kind: PodMonitor
metadata: {name: trusted-sidecars, namespace: shop}
spec:
  selector: {matchExpressions: [{key: ignore, operator: DoesNotExist}]}
  namespaceSelector: {any: true}
  jobLabel: envoy-stats
  podMetricsEndpoints: [{port: .*-envoy-prom, path: /stats/prometheus, interval: 1s}]
---
kind: PodMonitor
metadata: {name: annotated-port, namespace: shop}
spec:
  selector: {}
  podMetricsEndpoints:
    - relabelings:
        - {action: keep, sourceLabels: [__meta_kubernetes_pod_container_name], regex: proxy}
        - sourceLabels: [__meta_kubernetes_pod_annotation_prometheus_io_port, __meta_kubernetes_pod_ip]
          regex: (\d+);((([0-9]+?)(\.|$)){4})
          replacement: $2:$1
          targetLabel: __address__
        - {sourceLabels: [__meta_kubernetes_pod_annotation_prometheus_io_path], regex: (.+), targetLabel: __metrics_path__}
        - {action: labelmap, separator: ;, regex: __meta_kubernetes_pod_label_(app_.+), replacement: $1}
        - {action: labelmap, regex: __meta_kubernetes_pod_label_(t.+), replacement: __tmp_$1}
        - {action: labelmap, regex: __tmp_(team|tier)}
        - {action: labeldrop, regex: __meta_kubernetes_pod_label_(.+)}
---
kind: PodMonitor
metadata: {name: port-number, namespace: bank}
spec:
  selector: {matchLabels: {app: batch}}
  selectorMechanism: RoleSelector
  podMetricsEndpoints: [{portNumber: 9090}, {portNumber: 9090, filterRunning: false}]
---
kind: PodMonitor
metadata: {name: invalid-timeout, namespace: shop}
spec:
  selector: {}
  podMetricsEndpoints: [{port: metrics, scrapeTimeout: 1m}]
---
kind: PodMonitor
metadata: {name: invalid-class, namespace: shop}
spec:
  selector: {}
  scrapeClass: mesh
  podMetricsEndpoints: [{port: metrics}]
---
kind: ServiceMonitor
metadata: {name: invalid-pattern, namespace: shop}
spec:
  selector: {}
  endpoints: [{port: metrics, metricRelabelings: [{action: drop, sourceLabels: [__name__], regex: "go_("}]}]
---
kind: PrometheusRule
metadata: {name: rules, namespace: shop}
spec:
  groups:
    - name: shop.rules
      interval: 1m
      query_offset: 30s
      limit: 100
      partial_response_strategy: warn
      labels: {team: a}
      rules:
        - {record: "shop:up:sum", expr: sum(up)}
        - {record: "shop:threshold", expr: 5}
        - alert: ShopDown
          expr: |
            shop:up:sum
              < shop:threshold
          for: ""
          keep_firing_for: 5m
          annotations: {summary: "Only {{ $value }} pods are up."}
    - {name: empty, rules: null}
