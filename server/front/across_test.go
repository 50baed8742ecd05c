package front

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/server/auth"
)

// TestAReplicaReadsTheSameTenants passes a read on as a node with damaged samples does.
func TestAReplicaReadsTheSameTenants(t *testing.T) {
	dir := t.TempDir()
	tokenOf := func(name string) string { return strings.Repeat(name+"-", 8) }
	for name, text := range map[string]string{
		"read": tokenOf("read"), "team": tokenOf("team"), "two": tokenOf("two"),
		"web.yml": "tokens: [{name: read, token_file: read, scopes: [read]}, {name: team, token_file: team, scopes: [read], tenants: [team-a]}, " +
			"{name: two, token_file: two, scopes: [read], tenants: [team-a, team-b]}]",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	log := slog.New(slog.DiscardHandler)
	gate, err := auth.Open(filepath.Join(dir, "web.yml"), auth.Options{Log: log, Now: time.Now})
	if err != nil {
		t.Fatal(err)
	}
	a := NewAccess(gate, Protection{}, log, time.Now, prometheus.NewRegistry())
	for token, want := range map[string]string{"read": "* true", "team": "team-a|team-a true", "two": "team-a|team-b|team-a true"} {
		var ctx fasthttp.RequestCtx
		ctx.Init(new(fasthttp.Request), nil, nil)
		ctx.Request.Header.Set("Authorization", "Bearer "+tokenOf(token))
		ctx.Request.Header.Set(TenantHeader, "*")
		if why := a.admit(&ctx, &api.Route{Needs: api.Read, AcrossTenants: true}); why != nil {
			t.Fatal(why.message)
		}
		if why := a.adopt(&ctx, &passed{Caller: ForwardedCaller(&ctx)}, &api.Route{Needs: api.Read, AcrossTenants: true}); why != nil {
			t.Fatal(why.message)
		}
		if got := fmt.Sprint(CallerOf(&ctx).Name, " ", ReadsSeveral(&ctx)); got != want {
			t.Errorf("%s: the replica reads %s, want %s", token, got, want)
		}
	}
}
