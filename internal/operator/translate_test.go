package operator

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/config"
	"go.yaml.in/yaml/v3"
)

var (
	confined = Policy{}
	trusted  = Policy{Trusted: true}
)

// object returns the JSON of shop/web, whose spec is given in YAML.
func object(t testing.TB, spec string) []byte {
	t.Helper()
	var tree any
	if err := yaml.Unmarshal([]byte(spec), &tree); err != nil {
		t.Fatal(err)
	}
	text, err := json.Marshal(map[string]any{"metadata": map[string]string{"namespace": "shop", "name": "web"}, "spec": tree})
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func accept(t testing.TB, kind Kind, spec string, policy Policy) *Result {
	t.Helper()
	result, err := Translate(kind, object(t, spec), policy)
	if err != nil {
		t.Fatalf("%.200s: %v", spec, err)
	}
	return result
}

func wantRefusal(t *testing.T, kind Kind, spec string, policy Policy, field string) {
	t.Helper()
	result, err := Translate(kind, object(t, spec), policy)
	if refusal, ok := errors.AsType[*Refusal](err); !ok || refusal.Field != field || result != nil {
		t.Errorf("%.200s: got the error %v, want only a refusal of %s", spec, err, field)
	}
}

// endpoint returns the spec of a ServiceMonitor with one endpoint.
func endpoint(fields string) string { return "{endpoints: [{" + fields + "}]}" }

// repeated returns the entries of a YAML list.
func repeated(n int, entry string) string { return strings.Repeat(entry+",", n) }

func TestRefusesAnEndpointByItsField(t *testing.T) {
	for fields, field := range map[string]string{
		"basicAuth: {username: {name: s, key: u}}":                "basicAuth",
		"authorization: {credentials: {name: s, key: t}}":         "authorization",
		"authorization: {type: Basic}":                            "authorization",
		"bearerTokenSecret: {name: s, key: t}":                    "bearerTokenSecret",
		"oauth2: {tokenUrl: 'https://example.org'}":               "oauth2",
		"proxyUrl: 'http://proxy'":                                "proxyUrl",
		"proxyFromEnvironment: true":                              "proxyFromEnvironment",
		"tlsConfig: {ca: {configMap: {name: c, key: k}}}":         "tlsConfig.ca",
		"tlsConfig: {certFile: /tls.crt}":                         "tlsConfig.certFile",
		"tlsConfig: {keyFile: /tls.key}":                          "tlsConfig.keyFile",
		"tlsConfig: {caFile: /etc/ca.crt}":                        "tlsConfig.caFile",
		"bearerTokenFile: /etc/varve/token":                       "bearerTokenFile",
		"bearerTokenFile: " + accountToken + "/../../x":           "bearerTokenFile",
		"tlsConfig: {minVersion: SSL3}":                           "tlsConfig.minVersion",
		"tlsConfig: {maxVersion: SSL3}":                           "tlsConfig.maxVersion",
		"tlsConfig: {minVersion: TLS13, maxVersion: TLS12}":       "tlsConfig.maxVersion",
		"tlsConfig: insecure":                                     "tlsConfig",
		"Port: metrics":                                           "Port",
		"portNumber: 80":                                          "portNumber",
		"port: 80":                                                "port",
		"port: '('":                                               "port",
		"targetPort: true":                                        "targetPort",
		"scheme: ftp":                                             "scheme",
		"interval: 30":                                            "interval",
		"interval: 10s, scrapeTimeout: 11s":                       "scrapeTimeout",
		"honorLabels: 'true'":                                     "honorLabels",
		"params: {a: b}":                                          "params.a",
		"params: [a]":                                             "params",
		"relabelings: [null]":                                     "relabelings[0]",
		"relabelings: [{action: keep}, {action: rename}]":         "relabelings[1].action",
		"relabelings: [{action: keep, sourceLabels: ['']}]":       "relabelings[0].sourceLabels[0]",
		"metricRelabelings: [{action: drop, regex: '('}]":         "metricRelabelings[0].regex",
		"metricRelabelings: [{action: drop, source_labels: [a]}]": "metricRelabelings[0].source_labels",
	} {
		// The good endpoint in front must not be applied either.
		wantRefusal(t, ServiceMonitor, "{endpoints: [{port: http}, {"+fields+"}]}", trusted, "spec.endpoints[1]."+field)
	}
}

func TestRefusesASpecByItsField(t *testing.T) {
	for fields, field := range map[string]string{
		"scrapeClass: mesh":                    "scrapeClass",
		"targetLabels: [a]":                    "targetLabels",
		"endpoints: [{port: a}]":               "endpoints",
		"sampleLimit: -1":                      "sampleLimit",
		"sampleLimit: 1.5":                     "sampleLimit",
		"bodySizeLimit: large":                 "bodySizeLimit",
		"selectorMechanism: Guess":             "selectorMechanism",
		"scrapeProtocols: [JSON]":              "scrapeProtocols[0]",
		"fallbackScrapeProtocol: JSON":         "fallbackScrapeProtocol",
		"nativeHistogramMinBucketFactor: NaN":  "nativeHistogramMinBucketFactor",
		"namespaceSelector: {matchNames: [A]}": "namespaceSelector.matchNames[0]",

		"selector: {app: web}":                                   "selector.app",
		"selector: {matchExpressions: [{operator: Exists}]}":     "selector.matchExpressions[0]",
		"selector: {matchExpressions: [{key: a, operator: Gt}]}": "selector.matchExpressions[0].operator",
		"selector: {matchExpressions: [{key: a, operator: In}]}": "selector.matchExpressions[0].values",
	} {
		wantRefusal(t, PodMonitor, "{podMetricsEndpoints: [{}], "+fields+"}", trusted, "spec."+field)
	}
}

func TestRefusalIsASentence(t *testing.T) {
	for text, want := range map[string]string{
		string(object(t, endpoint("basicAuth: {password: {name: s}}"))): "`spec.endpoints[0].basicAuth` is not supported: " +
			"remove it, or write a job in scrape_configs",
		`{"metadata": {"name": "web"}}`:                      "`metadata.namespace` is not the name of a namespace",
		`{"metadata": {"namespace": "shop", "name": "a/b"}}`: "`metadata.name` is not the name of an object",
		`{`: "the object cannot be read: unexpected end of JSON input",
	} {
		if _, err := Translate(ServiceMonitor, []byte(text), confined); fmt.Sprint(err) != want {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestEmptyAndDefaultFieldsCountAsAbsent(t *testing.T) {
	want := accept(t, ServiceMonitor, endpoint("port: metrics"), confined).Jobs[0]
	specs := []string{
		"{endpoints: [{port: metrics}], scrapeClass: '', jobLabel: '', sampleLimit: 0, bodySizeLimit: '', targetLabels: null}",
		"{endpoints: [{port: metrics}], namespaceSelector: {any: false, matchNames: []}, attachMetadata: {node: false}}",
		"{endpoints: [{port: metrics}], selectorMechanism: RelabelConfig, serviceDiscoveryRole: Endpoints, selector: {matchLabels: {a: null}}}",
	}
	for _, fields := range []string{
		"bearerTokenSecret: {key: ''}", "bearerTokenSecret: {name: '', key: token, optional: true}", "bearerTokenFile: ''",
		"basicAuth: {username: {key: ''}, password: {}}", "authorization: {type: Bearer, credentials: {key: ''}}", "oauth2: null",
		"tlsConfig: {ca: {}, cert: {}, caFile: '', insecureSkipVerify: false}", "proxyUrl: '', proxyFromEnvironment: false",
		"interval: '', scrapeTimeout: null, path: '', scheme: '', targetPort: null, honorTimestamps: ''",
		"interval: 30s, path: /metrics, scheme: HTTP, followRedirects: true, enableHttp2: true, filterRunning: true",
		"relabelings: {}, metricRelabelings: []", "fieldOfALaterRelease: []",
	} {
		specs = append(specs, endpoint("port: metrics, "+fields))
	}
	for _, spec := range specs {
		got := accept(t, ServiceMonitor, spec, confined).Jobs[0]
		if !reflect.DeepEqual(got.Config, want.Config) || !slices.Equal(got.Discoveries, want.Discoveries) {
			t.Errorf("%s changes the job", spec)
		}
	}
}

func TestMonitorsShareDiscoveries(t *testing.T) {
	shop, bank := Discovery{Role: "endpointslice", Namespace: "shop"}, Discovery{Role: "endpointslice", Namespace: "bank"}
	for fields, want := range map[string][]Discovery{
		"selector: {matchLabels: {app: web}}":                                 {shop},
		"selector: {matchLabels: {app: db}}, selectorMechanism: RoleSelector": {shop},
		"namespaceSelector: {matchNames: [shop, bank, shop]}":                 {bank, shop},
		"namespaceSelector: {matchNames: [shop, '']}":                         {{Role: "endpointslice"}},
		"namespaceSelector: {any: true}":                                      {{Role: "endpointslice"}},
	} {
		for _, job := range accept(t, ServiceMonitor, "{endpoints: [{port: a}, {port: b}], "+fields+"}", trusted).Jobs {
			if !slices.Equal(job.Discoveries, want) {
				t.Errorf("%s: got %v, want %v", fields, job.Discoveries, want)
			}
		}
	}
}

func TestGlobalFillsInAllButTheInterval(t *testing.T) {
	global := config.DefaultGlobalConfig
	global.ScrapeTimeout = model.Duration(45 * time.Second)
	global.LabelLimit = 40
	c := accept(t, ServiceMonitor, endpoint(""), Policy{Global: &global}).Jobs[0].Config
	if got := fmt.Sprint(c.ScrapeInterval, c.ScrapeTimeout, c.LabelLimit); got != "30s 30s 40" {
		t.Errorf("got the interval, timeout and label limit %s", got)
	}
}
