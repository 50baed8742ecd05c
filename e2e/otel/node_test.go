//go:build e2e && linux

package otel

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/processtest"
)

const mixedReport = "gets samples from several sources"

func TestTheCollectorLogsMixedResources(t *testing.T) {
	requirePrograms(t)
	node := processtest.NewNode(t, "--otlp.separate-resources=false")
	node.Start()
	node.AwaitReady()
	fleet := newFleet(t, func(string) string { return node.URL() })
	start := time.Now()
	first := fleet.startHost("web-1")
	second := fleet.startHost("web-2")
	var warning string
	processtest.Await(t, "a Collector logs the report", func() bool {
		for line := range strings.Lines(first.Output() + second.Output()) {
			if strings.Contains(line, mixedReport) {
				warning = line
			}
		}
		return warning != ""
	})
	t.Logf("after %v: %s", time.Since(start).Round(time.Second), warning)
	if !strings.Contains(warning, "\twarn\t") || !strings.Contains(warning, "otlp.separate-resources") {
		t.Error("the line is no warning, or does not name the setting")
	}
}

// TestSendersWithAToken gives the token as the guide says. One Collector sends by gRPC.
func TestSendersWithAToken(t *testing.T) {
	requirePrograms(t)
	const token = "the-token-of-the-test"
	users := processtest.File(t, "tokens: [{name: senders, scopes: [read, write, admin], token_file: "+processtest.File(t, token)+"}]")
	node := processtest.NewNode(t, "--web.config.file="+users)
	fleet := newFleet(t, func(string) string { return node.URL() })
	fleet.variables = []string{"GRPC=" + node.Listen("--otlp.grpc-listen"), "OTEL_EXPORTER_OTLP_HEADERS=Authorization=Bearer%20" + token}
	node.Start()
	node.AwaitReady()
	fleet.startHost("web-1", "token.yaml")
	fleet.startHost("web-2", "grpc.yaml")
	fleet.startShop()
	fleet.request(1, http.MethodPost, fleet.addresses["storefront-1"]+"/cart", http.StatusOK)
	for label, values := range map[string]string{"host_name": `["web-1","web-2"]`, "instance": `"checkout-1"`, "job": `"storefront"`} {
		processtest.Await(t, "the label "+label+" has "+values, func() bool {
			_, reply := node.Do(http.MethodGet, "/api/v1/label/"+label+"/values", "", "Authorization", "Bearer "+token)
			return strings.Contains(reply, values)
		})
	}
}
