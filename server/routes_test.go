package server

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/varve-db/varve/server/config"
)

// withAllRoutes turns on the routes that depend on a setting.
func withAllRoutes(c *config.Config, _ *Options) {
	c.Web.EnablePprof = true
	c.Rules.EnableAPI = true
}

// describeRoute returns a line of testdata/routes.txt.
func describeRoute(r *route, place string) string {
	var traits []string
	for trait, has := range map[string]bool{
		"consumes": r.consumes, "shared": r.shared, "foreign": r.foreign, "reworded": r.reword != nil,
		"conditional": r.accepts.Conditional(), "parameters-by-request": r.acceptsBy != nil,
		fmt.Sprint("body=", r.bodyBytesMax):                  r.bodyBytesMax > 0,
		"parameters=" + strings.Join(r.accepts.Names(), ","): len(r.accepts.Names()) > 0,
	} {
		if has {
			traits = append(traits, trait)
		}
	}
	slices.Sort(traits)
	line := fmt.Sprintf("%s %s | %s | %s | %s", r.path, strings.Join(r.methods, ","), r.scope, place, strings.Join(traits, " "))
	return strings.TrimSpace(line)
}

// TestRoutesKeepScopeAndPlace compares all routes but the pages with a list that is edited by hand.
func TestRoutesKeepScopeAndPlace(t *testing.T) {
	golden, err := os.ReadFile("testdata/routes.txt")
	if err != nil {
		t.Fatal(err)
	}
	var want []string
	for line := range strings.Lines(string(golden)) {
		columns := strings.Split(strings.TrimSpace(line), " | ")
		columns[2] = "?" // A route does not show its place.
		want = append(want, strings.TrimSuffix(strings.Join(columns, " | "), " |"))
	}
	n := startFull(t, t.TempDir(), withAllRoutes)
	for _, r := range allRoutes(n) {
		line := strings.TrimSuffix(describeRoute(r, "?"), " |")
		if at := slices.Index(want, line); at >= 0 {
			want = slices.Delete(want, at, at+1)
		} else if !slices.Contains(n.front.pages.Paths(), r.path) {
			t.Errorf("testdata/routes.txt lacks: %s", line)
		}
	}
	for _, line := range want {
		t.Errorf("the node lacks: %s", line)
	}
}
