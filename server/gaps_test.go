package server

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/gaps"
	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/server/config"
)

//test:unraced
func TestOnlyReadersOfATenantSeeItsGaps(t *testing.T) {
	folder, web := t.TempDir(), filepath.Join(t.TempDir(), "web.yml")
	g := gap.Gap{Tenant: "team", Cause: gap.Refused, State: gap.Lost, Opened: time.Now(), Max: gap.Open, Text: "a secret"}
	store, err := pebblekv.Open(filepath.Join(folder, config.StoreFolder), pebblekv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	var b kv.Batch
	gaps.Write(&b, g, time.Now())
	if err := errors.Join(store.Apply(&b, kv.Sync), store.Close()); err != nil {
		t.Fatal(err)
	}
	text := "tokens:\n"
	for name, tenants := range map[string]string{"all": "", "own": "[anonymous]", "other": "[b]", "team": "[team]"} {
		writeFile(t, filepath.Join(filepath.Dir(web), name), tokenOf(name))
		text += fmt.Sprintf("- name: %s\n  token_file: %[1]s\n  scopes: [read, admin]\n", name)
		if tenants != "" {
			text += "  tenants: " + tenants + "\n"
		}
	}
	writeFile(t, web, text)
	n := startFull(t, folder, func(c *config.Config, _ *Options) { c.Web.ConfigFile, c.Web.EnableAdminAPI = web, true })
	for _, name := range []string{"all", "own", "other", "team"} {
		ask := func(method, path string) answer {
			return n.do(method, "/api/v1/"+path, "", "Authorization", "Bearer "+tokenOf(name))
		}
		listed := name == "all" || name == "team"
		for path, want := range map[string]bool{"gaps": listed, "status/health": listed, "query?query=up": name == "team"} {
			if got := ask("GET", path); got.code != 200 || strings.Contains(got.body, g.Text) != want {
				t.Errorf("%s for %s: %v", path, name, got)
			}
		}
		if got := ask("DELETE", "admin/gaps/"+g.Identified().ID); (got.code == 200) != (name == "team") {
			t.Errorf("%s forgets it: %v", name, got)
		}
	}
}
