package main

import (
	"strings"
	"testing"
)

func TestUsageClaimsOnlyTheKnownTime(t *testing.T) {
	for known, want := range map[int64]string{0: "Reads are not known", 600: "not read in that time.", 40 * 86400: "not read in 30d."} {
		r := usageReport{Since: "30d", KnownSeconds: known}
		if got := r.summary(); !strings.Contains(got, want) {
			t.Errorf("%d s: %s", known, got)
		}
	}
}
