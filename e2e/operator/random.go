package main

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
)

// dice draws random objects. Most find targets in the cluster, and a few are invalid.
type dice struct{ *rand.Rand }

type fields = map[string]any

func (d dice) pick(values ...any) any { return values[d.IntN(len(values))] }

// maybe sets a field to one of the values, in one of n cases.
func (d dice) maybe(n int, f fields, name string, values ...any) {
	if d.IntN(n) == 0 {
		f[name] = d.pick(values...)
	}
}

func (d dice) list(least, most int, draw func() any) []any {
	entries := []any{}
	for range least + d.IntN(most-least+1) {
		entries = append(entries, draw())
	}
	return entries
}

func (d dice) object(i int) json.RawMessage {
	kind := d.pick("ServiceMonitor", "ServiceMonitor", "ServiceMonitor", "PodMonitor", "PodMonitor", "PrometheusRule").(string)
	object := fields{
		"apiVersion": "monitoring.coreos.com/v1", "kind": kind,
		"metadata": fields{"name": fmt.Sprintf("random-%d", i), "namespace": d.pick("shop", "shop", "bank")},
	}
	if kind == "PrometheusRule" {
		object["spec"] = fields{"groups": d.list(0, 2, d.group)}
	} else {
		object["spec"] = d.monitor(kind == "ServiceMonitor")
	}
	text, err := json.Marshal(object)
	if err != nil {
		panic(err)
	}
	return text
}

func (d dice) labelKey() any {
	return d.pick("app", "app.kubernetes.io/name", "tier", "team", "headless", "job", "absent")
}

func (d dice) monitor(isService bool) fields {
	spec := fields{"selector": d.selector()}
	endpoints := d.list(1, 2, func() any { return d.endpoint(isService) })
	if isService {
		spec["endpoints"] = endpoints
		d.maybe(3, spec, "targetLabels", d.list(0, 3, d.labelKey))
		d.maybe(4, spec, "serviceDiscoveryRole", "Endpoints", "EndpointSlice")
	} else {
		spec["podMetricsEndpoints"] = endpoints
	}
	d.maybe(2, spec, "namespaceSelector", nil, fields{}, fields{"any": true}, fields{"any": false}, fields{"matchNames": []string{"shop"}},
		fields{"matchNames": namespaces}, fields{"any": true, "matchNames": []string{"bank"}})
	d.maybe(30, spec, "selectorMechanism", "RelabelConfig", "RoleSelector")
	d.maybe(3, spec, "jobLabel", d.labelKey(), "")
	d.maybe(3, spec, "podTargetLabels", d.list(0, 3, d.labelKey))
	d.maybe(5, spec, "attachMetadata", fields{}, fields{"node": true}, fields{"node": false})
	for _, limit := range []string{
		"sampleLimit", "targetLimit", "labelLimit", "labelNameLengthLimit", "labelValueLengthLimit",
		"keepDroppedTargets", "nativeHistogramBucketLimit",
	} {
		d.maybe(6, spec, limit, 0, 1+d.IntN(5000))
	}
	for _, name := range []string{"scrapeNativeHistograms", "scrapeClassicHistograms", "convertClassicHistogramsToNHCB"} {
		d.maybe(8, spec, name, true, false)
	}
	d.maybe(8, spec, "nativeHistogramMinBucketFactor", 2, "1.5", "1100m")
	d.maybe(8, spec, "bodySizeLimit", "0", "10MB", "1.5KiB", "100B")
	d.maybe(8, spec, "scrapeProtocols", []string{}, []string{"PrometheusProto", "OpenMetricsText1.0.0"}, []string{"PrometheusText0.0.4"})
	d.maybe(8, spec, "fallbackScrapeProtocol", "PrometheusText0.0.4", "OpenMetricsText1.0.0")
	d.maybe(10, spec, "scrapeClass", nil, "")
	return spec
}

func (d dice) selector() fields {
	selector := fields{}
	d.maybe(2, selector, "matchLabels", fields{}, fields{"app": "web"}, fields{"app": "db"}, fields{"headless": ""},
		fields{"app.kubernetes.io/name": "storefront", "tier": "front"}, fields{"app": "kubelet"})
	d.maybe(3, selector, "matchExpressions", d.list(0, 2, func() any {
		term := fields{"key": d.labelKey(), "operator": d.pick("In", "NotIn", "NotIn", "Exists", "DoesNotExist")}
		takesValues := term["operator"] == "In" || term["operator"] == "NotIn"
		if takesValues != (d.IntN(30) == 0) {
			term["values"] = d.list(1, 4, func() any { return d.pick("web", "db", "batch", "front", "a", "") })
		}
		return term
	}))
	return selector
}

func (d dice) endpoint(isService bool) fields {
	e := fields{}
	d.maybe(2, e, "port", "metrics", "metrics", "http", "", "http.*", "sql|metrics", "9090")
	d.maybe(3, e, "targetPort", 9090, 15090, 0, "metrics", "http-envoy-prom", "9090", "")
	d.maybe(3, e, "path", "/metrics", "/actuator/prometheus", "", "stats", "/a b?c=d")
	d.maybe(3, e, "scheme", "http", "https", "HTTP", "HTTPS")
	d.maybe(4, e, "params", fields{}, fields{"format": []string{"prometheus"}}, fields{"match[]": []string{"{a=\"b\"}", "up"}, "x": []string{""}})
	d.maybe(2, e, "interval", "", "0", "5s", "15s", "1m", "1m30s", "1h")
	// The Operator takes the interval 0 for the default only without a timeout. Varve always does.
	if e["interval"] != "0" {
		d.maybe(4, e, "scrapeTimeout", "", "1s", "4500ms", "5s", "30s")
	}
	for _, name := range []string{"honorLabels", "honorTimestamps", "trackTimestampsStaleness", "filterRunning", "followRedirects", "enableHttp2"} {
		d.maybe(4, e, name, true, false, nil)
	}
	d.maybe(5, e, "tlsConfig", fields{}, fields{"insecureSkipVerify": true}, fields{"ca": fields{}, "cert": fields{}, "serverName": "web.shop.svc"},
		fields{"minVersion": "TLS12", "maxVersion": "TLS13"})
	d.maybe(5, e, "bearerTokenSecret", nil, fields{"key": ""}, fields{"key": "", "name": ""})
	d.maybe(2, e, "relabelings", d.list(0, 4, func() any { return d.relabeling(d.targetSource) }))
	d.maybe(2, e, "metricRelabelings", d.list(0, 3, func() any { return d.relabeling(d.seriesSource) }))
	if isService {
		d.maybe(15, e, "bearerTokenFile", "", "/var/run/secrets/kubernetes.io/serviceaccount/token")
	} else {
		d.maybe(4, e, "portNumber", 9090, 8080)
	}
	return e
}

func (d dice) targetSource() any {
	if d.IntN(3) == 0 {
		return d.pick("__address__", "__metrics_path__", "__param_format", "__tmp_prometheus_job_name", "job", "pod", "endpoint", "node")
	}
	return "__meta_kubernetes_" + d.pick(
		"namespace", "service_name", "pod_name", "pod_node_name", "pod_label_app", "pod_container_port_name", "node_label_zone",
		"endpoints_name", "endpoints_label_app", "endpoints_labelpresent_tier", "endpoint_node_name", "endpoint_hostname", "endpoint_ready",
		"endpoint_port_name", "endpoint_port_protocol", "endpoint_address_target_kind", "endpoint_address_target_name",
	).(string)
}

func (d dice) seriesSource() any { return d.pick("__name__", "code", "pod", "job", "absent") }

func (d dice) relabeling(source func() any) fields {
	r := fields{"sourceLabels": d.list(0, 2, source), "targetLabel": d.pick("instance", "job", "pod", "extra", "__param_target", "with.dot")}
	switch d.IntN(12) {
	case 0:
		r["action"] = d.pick("keep", "Keep", "drop", "Drop")
		d.maybe(1, r, "regex", "", ".+", ".*web.*", "go_.*|true")
	case 1:
		r = fields{"action": d.pick("labelmap", "LabelMap")}
		d.maybe(1, r, "regex", "__meta_kubernetes_pod_label_(.+)", "__meta_kubernetes_endpoints_label_(.+)", "co(de)")
		d.maybe(2, r, "replacement", "$1", "k8s_${1}")
	case 2:
		r = fields{"action": d.pick("labeldrop", "LabelDrop"), "regex": d.pick("pod|container", "code", "__meta_.*")}
		d.maybe(3, r, "sourceLabels", []string{}, []string{}, []string{"pod"})
		d.maybe(3, r, "separator", ";")
	case 3:
		r["action"] = d.pick("hashmod", "HashMod")
		r["modulus"] = d.IntN(8)
	case 4:
		r["action"] = d.pick("lowercase", "Uppercase", "keepequal", "DropEqual")
		d.maybe(3, r, "replacement", "$1", "$1", "x")
	case 5:
		r = fields{"action": "LabelKeep", "regex": "__(name|address|scheme|metrics_path|scrape_.*)__|job|code"}
	default:
		d.maybe(2, r, "action", "replace", "Replace")
		d.maybe(3, r, "separator", "", ";", "/")
		d.maybe(2, r, "regex", "", "(.*)", "(.+)-(.+)", "([^:]+)(?::\\d+)?", "(web|db).*", "(.)(.*)")
		d.maybe(2, r, "replacement", "", "$1", "${1}x", "$2:$1", "fixed", "true")
	}
	return r
}

func (d dice) group() any {
	g := fields{"name": d.pick("a", "b.rules", "1", "ü: #x", "true", "c", "d", "e"), "rules": d.list(0, 3, d.rule)}
	d.maybe(3, g, "interval", "", "30s", "1m30s")
	d.maybe(4, g, "query_offset", "0s", "1m")
	d.maybe(4, g, "limit", 0, 10)
	d.maybe(4, g, "partial_response_strategy", "", "warn", "ABORT")
	d.maybe(3, g, "labels", nil, fields{}, fields{"team": "a"})
	return g
}

func (d dice) rule() any {
	r := fields{"expr": d.pick(1, "0", "up == 0", "sum by (job) (\n\trate(a{b=~\"c\\\\.d\"}[5m])\n) # why\n", "a < 1 and b > 2")}
	d.maybe(2, r, "labels", nil, fields{"severity": "critical"}, fields{"n": "1", "on": "yes", "empty": "", "nothing": "null"})
	if d.IntN(3) == 0 {
		r["record"] = d.pick("job:up:sum", "with.dot")
		return r
	}
	r["alert"] = d.pick("Down", "Two words")
	d.maybe(2, r, "for", "", "0m", "5m", nil)
	d.maybe(4, r, "keep_firing_for", "10m")
	d.maybe(2, r, "annotations", fields{}, fields{"summary": "{{ $labels.pod }} is <down> & 🔥\n  since {{ $value | humanize }}\n"})
	return r
}
