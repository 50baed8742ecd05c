package server

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/varve-db/varve/cluster/wire/wiretest"
	"github.com/varve-db/varve/server/config"
)

func (n *testNode) etcdAddress() string {
	return regexp.MustCompile(`etcd_address=(\S+)`).FindStringSubmatch(n.log.String())[1]
}

// postWith returns the status and the body of an answer, or the error.
func postWith(t *testing.T, settings *tls.Config, url, body, authorization string) string {
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Authorization", authorization)
	response, err := (&http.Transport{TLSClientConfig: settings, DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	return fmt.Sprint(response.StatusCode, " ", string(text), err)
}

func TestCertificatesAreUsersAtEveryNode(t *testing.T) {
	authority := wiretest.NewAuthority(t)
	web, files := guarded(t), authority.Issue(t.TempDir(), &x509.Certificate{DNSNames: []string{"localhost"}})
	users, err := os.ReadFile(web)
	root, rootErr := os.ReadFile(files.CAFile)
	guest := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "localhost"}
	if err != nil || !guest.RootCAs.AppendCertsFromPEM(root) {
		t.Fatal(err, rootErr)
	}
	writeFile(t, web, fmt.Sprintf(`%s
tls_server_config: {cert_file: %s, key_file: %s, client_ca_file: %s, client_auth_type: VerifyClientCertIfGiven}
client_certificates:
  - {name: api, san: api.test, scopes: [read, write, keys]}
  - {name: viewer, san: viewer.test, scopes: [read, keys]}
  - {name: agent, san: agent.test, scopes: [read, write]}
  - {name: other, san: other.test, scopes: [read, write], tenants: [team-a]}
  - {name: labelled, san: labelled.test, scopes: [read, write], labels: {team: a}}
`, users, files.CertFile, files.KeyFile, files.CAFile))
	client := func(name string) *tls.Config {
		own := authority.Issue(t.TempDir(), &x509.Certificate{DNSNames: []string{name}})
		pair, err := tls.LoadX509KeyPair(own.CertFile, own.KeyFile)
		if err != nil {
			t.Fatal(err)
		}
		settings := guest.Clone()
		settings.Certificates = []tls.Certificate{pair}
		return settings
	}
	cluster := startCluster(t, func(_ string, c *config.Config, o *Options) {
		withMongo(c, o)
		c.Web.ConfigFile, c.Etcd.Listen = web, "127.0.0.1:0"
	})
	for _, c := range []struct {
		settings          *tls.Config
		http, etcd, mongo string
	}{
		{client("api.test"), "201", `"?revision"?:`, "<nil>"},
		{client("viewer.test"), "403", "permission denied", "lacks the scope write"},
		{client("agent.test"), "403.*scope keys", "lacks the scope keys", "lacks the scope keys"},
		{client("other.test"), "403", "user name is empty", "another tenant"},
		{client("labelled.test"), "403", "user name is empty", "restricted by match or labels"},
		{client("alice"), "401.*no entry for the certificate", "user name is empty", "no entry for the certificate"},
		{guest, "401", "user name is empty", "credentials are needed"},
	} {
		for _, n := range cluster.nodes {
			matches := func(want string, call func() string) {
				eventually(t, want, func() string {
					if got := call(); !regexp.MustCompile(want).MatchString(got) {
						return got
					}
					return ""
				})
			}
			matches("^"+c.http, func() string { return postWith(t, c.settings, "https://"+n.Address()+"/kv/docs/c", "{}", "") })
			matches("^401", func() string {
				return postWith(t, c.settings, "https://"+n.Address()+"/kv/docs/c", "{}", "Bearer wrong")
			})
			matches(c.etcd, func() string {
				return postWith(t, c.settings, "https://"+n.etcdAddress()+"/v3/kv/put", `{"key":"aw=="}`, "")
			})
			matches(c.etcd, func() string { return putOverGRPC(t, c.settings, n.etcdAddress()) })
			n.mongo("", "authMechanism=MONGODB-X509", options.Client().SetTLSConfig(c.settings)).inserts(c.mongo)
		}
	}
}

func putOverGRPC(t *testing.T, settings *tls.Config, address string) string {
	conn, err := grpc.NewClient("passthrough:///"+address, grpc.WithNoProxy(), grpc.WithTransportCredentials(credentials.NewTLS(settings)))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	return fmt.Sprint(pb.NewKVClient(conn).Put(t.Context(), &pb.PutRequest{Key: []byte("k")}))
}

func TestEtcdSizeCountsRowsThatAreNotFlushed(t *testing.T) {
	n := startFull(t, t.TempDir(), func(c *config.Config, _ *Options) { c.Etcd.Listen = "127.0.0.1:0" })
	call := func(path, body, want string) {
		if got := postWith(t, nil, "http://"+n.etcdAddress()+"/v3/"+path, body, ""); !regexp.MustCompile(want).MatchString(got) {
			t.Fatalf("%s gives %s, want %s", path, got, want)
		}
	}
	call("maintenance/status", "", `"dbSize":"4\d{3}"`)
	call("kv/put", `{"key":"aw==","value":"`+strings.Repeat("dnZ2", 10_000)+`"}`, "^200")
	call("maintenance/status", "", `"dbSize":"34\d{3}"`)
}
