package server

import (
	"encoding/json"
	"reflect"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/front"
)

// dataOf decodes what a route answers.
func dataOf[T any](t *testing.T, a answer) T {
	t.Helper()
	var body struct{ Data T }
	if err := json.Unmarshal([]byte(a.body), &body); a.code != 200 || err != nil {
		t.Fatalf("%d %s: %v", a.code, a.body, err)
	}
	return body.Data
}

func TestCallersLearnWhatTheyMay(t *testing.T) {
	const path = "/api/v1/status/access"
	open := openNode(t, func(c *config.Config, _ *Options) { c.Web.EnableAdminAPI = true }, fakeParts()).serve().awaitReady()
	all := []string{"read", "write", "admin", "keys"}
	if got, want := dataOf[accessStatus](t, open.get(path)), (accessStatus{Tenant: "anonymous", Scopes: all, WholeNode: true, AdminAPI: true}); !reflect.DeepEqual(got, want) {
		t.Errorf("of an open node: %+v, want %+v", got, want)
	}
	web := guarded(t)
	n := openNode(t, func(c *config.Config, _ *Options) { c.Web.ConfigFile = web }, fakeParts()).serve().awaitReady()
	for name, want := range map[string]accessStatus{
		"read": {User: "read", Tenant: "anonymous", Scopes: []string{"read", "keys"}, WholeNode: true},
		"team": {User: "team", Tenant: "team-a", Tenants: []string{"team-a"}, Scopes: all},
		"two":  {User: "two", Tenant: "team-a", Tenants: []string{"team-a", "team-b"}, Scopes: all},
	} {
		got := n.do("GET", path, "", "Authorization", "Bearer "+tokenOf(name))
		if status := dataOf[accessStatus](t, got); !reflect.DeepEqual(status, want) {
			t.Errorf("%s: %+v, want %+v", name, status, want)
		}
		// What it says of the whole node is what the routes do.
		code := 200
		if !want.WholeNode {
			code = 403
		}
		n.do("GET", "/metrics", "", "Authorization", "Bearer "+tokenOf(name)).want(t, "metrics for "+name, code, "")
	}
	n.get(path).want(t, "without credentials", 401, "")
}

func TestStatusTellsWhoHoldsMemory(t *testing.T) {
	pool := memory.NewPool(1e9)
	pool.Holder("index").Add(2e8)
	b := memory.New(64<<20, memory.Options{Pool: pool})
	kept := prometheus.NewRegistry()
	kept.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "varve_kv_cache_bytes"}, func() float64 { return 5 }))
	n := openNode(t, nil, fakeParts(memoryRoute(b, kept, memoryBasis{limitSource: "cgroup"}))).serve().awaitReady()
	use := b.Use("tests")
	small, large := use.Open(nil), use.Open(nil)
	defer small.Close()
	defer large.Close()
	if err := small.Take(1 << 20); err != nil {
		t.Fatal(err)
	}
	if err := large.Take(65 << 20); err == nil {
		t.Fatal("a request holds more than there is")
	}
	n.get("/api/v1/status/memory").want(t, "status", 200,
		`{"limitBytes":67108864,"waiting":0,"uses":[{"name":"tests","bytes":1048576,"peakBytes":1048576,"requests":2,"refused":1}],"kept":[{"name":"block cache","bytes":5}],`+
			`"basis":{"bytes":0,"source":"","keyBytes":0,"gomemlimit":false},`+
			`"node":{"limitBytes":1000000000,"source":"cgroup","seriesBytes":200000000,"seriesMaxBytes":600000000,`+
			`"requestRoomBytes":450000000,"cacheRoomBytes":498951424,"series":[{"name":"index","bytes":200000000}]}}`)
	n.do("GET", "/api/v1/status/memory", "", front.TenantHeader, "blue").want(t, "status for a tenant", 403, "covers the whole node")
}
