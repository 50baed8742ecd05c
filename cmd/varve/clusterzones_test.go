package main

import (
	"strings"
	"testing"
)

func TestClusterStatusShowsZones(t *testing.T) {
	var out strings.Builder
	err := writeCluster(&out, []byte(`{"nodes":[{"role":"voter"},{"role":"voter","zone":"b"},{"role":"voter","zone":"b"}]}`))
	for _, want := range []string{"warning: most voters are in zone b", "VERSION  ZONE\n", "  b\n"} {
		if err != nil || !strings.Contains(out.String(), want) {
			t.Errorf("%q is missing: %v\n%s", want, err, &out)
		}
	}
}
