package certs_test

import (
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/common/model"

	"github.com/varve-db/varve/alertmanager"
	"github.com/varve-db/varve/cluster/wire/wiretest"
	"github.com/varve-db/varve/forward"
	"github.com/varve-db/varve/ingest/scrape"
	"github.com/varve-db/varve/server/auth"
	"github.com/varve-db/varve/server/certs"
)

func TestEachSectionYieldsItsCertificates(t *testing.T) {
	folder := t.TempDir()
	wiretest.NewAuthority(t).Issue(folder, &x509.Certificate{})
	const files = "cert_file: node.crt, key_file: node.key"
	withTLS := func(text string) []byte { return fmt.Appendf(nil, text, "tls_config: {ca_file: ca.crt, "+files+"}") }
	check := func(what string, uses []certs.Use) {
		var got []string
		for _, u := range uses {
			got = append(got, filepath.Base(u.File))
		}
		if slices.Sort(got); strings.Join(got, " ") != "ca.crt node.crt" {
			t.Errorf("%s has %q", what, got)
		}
	}
	clients := func(parsed any, err error) []certs.Use {
		if err != nil {
			t.Fatal(err)
		}
		return certs.OfClients("file", []any{parsed})
	}
	for _, text := range []string{
		"scrape_configs: [{job_name: a, %s}, {job_name: b, %[1]s}]",
		"scrape_configs: [{job_name: a, http_sd_configs: [{url: 'http://a', oauth2: {client_id: a, token_url: 'http://a', %s}}]}]",
		"alerting: {alertmanagers: [{%s}]}",
	} {
		check(text, clients(scrape.Parse(withTLS(text), folder, os.ReadFile)))
	}
	check("a destination", clients(forward.Parse(withTLS("remote_write: [{url: 'http://a', %s}]"), folder, model.UTF8Validation)))
	const receiver = "{route: {receiver: a}, receivers: [{name: a, webhook_configs: [{url: 'http://a', http_config: {%s}}]}]}"
	check("a receiver", clients(alertmanager.Parse(withTLS(receiver), folder)))

	web := filepath.Join(folder, "web.yml")
	const listener = "tls_server_config: {client_auth_type: RequireAndVerifyClientCert, client_ca_file: ca.crt, " + files + "}"
	if err := os.WriteFile(web, []byte(listener), 0o600); err != nil {
		t.Fatal(err)
	}
	gate, err := auth.Open(web, auth.Options{})
	if err != nil {
		t.Fatal(err)
	}
	check("the listeners", gate.Certificates())
}
