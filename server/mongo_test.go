package server

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"
	driver "go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/varve-db/varve/cluster/wire/wiretest"
	"github.com/varve-db/varve/server/auth"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/offline"
)

func withMongo(c *config.Config, _ *Options) {
	c.Mongo.Listen, c.Web.EnableAdminAPI = "127.0.0.1:0", true
}

// mongoClient is the official driver's handle of shop.users.
type mongoClient struct {
	*driver.Collection
	t *testing.T
}

func (n *testNode) mongo(credentials, query string, more ...*options.ClientOptions) mongoClient {
	n.t.Helper()
	address := regexp.MustCompile(`mongo_address=(\S+)`).FindStringSubmatch(n.log.String())[1]
	client, err := driver.Connect(append(more, options.Client().ApplyURI("mongodb://"+credentials+address+"/?"+query))...)
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() {
		ended, end := context.WithCancel(context.Background())
		end() // the node may have stopped
		_ = client.Disconnect(ended)
	})
	return mongoClient{client.Database("shop").Collection("users"), n.t}
}

// want expects a text in what a call gives: its result or its error.
func (c mongoClient) want(text string, result any, err error) mongoClient {
	c.t.Helper()
	if got := fmt.Sprintf("%v, %v", result, err); !strings.Contains(got, text) {
		c.t.Fatalf("got %s, want %s", got, text)
	}
	return c
}

func (c mongoClient) inserts(text string) mongoClient {
	c.t.Helper()
	result, err := c.InsertOne(c.t.Context(), bson.M{"city": "New York"})
	return c.want(text, result, err)
}

func (c mongoClient) counts(text string) mongoClient {
	c.t.Helper()
	n, err := c.CountDocuments(c.t.Context(), bson.M{"city": "New York"})
	return c.want(text, n, err)
}

func TestMongoDocumentsSurviveRestartFullDiskAndBackup(t *testing.T) {
	folder := t.TempDir()
	n := startFull(t, folder, withMongo)
	c := n.mongo("", "").inserts("<nil>")
	for range 2 { // the stop finds an open cursor
		found, err := c.inserts("<nil>").Find(t.Context(), bson.M{}, options.Find().SetBatchSize(1))
		c.want("true, <nil>", err == nil && found.ID() != 0, err)
	}
	startFull(t, restoredCopy(n), withMongo).mongo("", "").counts("3, <nil>")
	n.stop()
	n = startFull(t, folder, func(c *config.Config, o *Options) {
		withMongo(c, o)
		c.Storage.DiskReserve = config.AutoSize{Bytes: 1 << 60}
	})
	n.mongo("", "").inserts("OutOfDiskSpace").counts("3, <nil>")
	await(t, func() bool {
		return strings.Contains(n.get("/metrics").body, `varve_mongo_command_failures_total{command="insert"} 1`)
	})
}

func TestMongoUsersTLSAndReload(t *testing.T) {
	web, files := guarded(t), wiretest.NewAuthority(t).Issue(t.TempDir(), &x509.Certificate{DNSNames: []string{"localhost"}})
	users, err := os.ReadFile(web)
	_, verifier, hashErr := auth.HashPassword("wonder")
	authority, authorityErr := os.ReadFile(files.CAFile)
	trust := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "localhost"}
	if err != nil || hashErr != nil || !trust.RootCAs.AppendCertsFromPEM(authority) {
		t.Fatal(err, hashErr, authorityErr)
	}
	configure := func(alice string) {
		writeFile(t, web, fmt.Sprintf("%stls_server_config: {cert_file: %s, key_file: %s}\nusers: {alice: {%s}}\n", users, files.CertFile, files.KeyFile, alice))
	}
	configure("scopes: [read, write, keys], scram_sha256: '" + verifier + "'")
	n := startFull(t, t.TempDir(), func(c *config.Config, o *Options) {
		withMongo(c, o)
		c.Web.ConfigFile = web
	})
	reload := func(alice string) {
		configure(alice)
		if err := n.access.Gate.Reload(); err != nil {
			t.Fatal(err)
		}
	}
	secure, plain := options.Client().SetTLSConfig(trust), "authMechanism=PLAIN"
	n.mongo("", "", secure).counts("requires authentication")
	n.mongo("alice:wrong@", "", secure).counts("credentials are wrong")
	alice := n.mongo("alice:wonder@", "", secure).inserts("<nil>")
	n.mongo("read:"+tokenOf("read")+"@", plain, secure).counts("1, <nil>").inserts("lacks the scope write")
	n.mongo("team:"+tokenOf("team")+"@", plain, secure).counts("another tenant")

	reload("scopes: [read, keys], scram_sha256: '" + verifier + "'")
	alice.counts("1, <nil>").inserts("lacks the scope write")
	reload("scopes: [read, keys], tenants: [anonymous]")
	alice.counts("the login has ended")
	n.mongo("alice:wonder@", "", secure).counts("has no scram_sha256")
	n.mongo("alice:wonder@", plain, secure).counts("1, <nil>")
	reload("scopes: [read, keys], tenants: [team-a], scram_sha256: '" + verifier + "'")
	n.mongo("alice:wonder@", "", secure).counts("another tenant")
	reload("scopes: [read, keys], tenants: [anonymous], match: [up], scram_sha256: '" + verifier + "'")
	n.mongo("alice:wonder@", "", secure).counts("restricted by match or labels")
}

func TestMongoThroughAnyNode(t *testing.T) {
	cluster := startCluster(t, func(_ string, c *config.Config, o *Options) { withMongo(c, o) })
	for i, n := range cluster.nodes {
		n.mongo("", "").counts(fmt.Sprint(i, ", <nil>")).inserts("<nil>")
	}
	last := cluster.nodes[2]
	last.answered(404, "GET", "/kv/v1/any/key", "")                                              // it has applied all that was acknowledged
	check := offline.Inspection{Path: restoredCopy(last), Out: io.Discard, Progress: io.Discard} // with the receipts of sessions
	if err := check.Run(t.Context()); err != nil {
		t.Error(err)
	}
}
