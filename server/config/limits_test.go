package config

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/tenant"
)

const limitsFile = `
limits:
  default: {active-series: 1_000, labels: 20, age: 1d}
  tenants:
    team-a:
      samples-per-second: 100
      active-series: 0
      request-bytes: 1KiB
    anonymous: {series-per-metric: 5}
`

func TestLimitsInTheFile(t *testing.T) {
	c, err := load(limitsFile, nil, "--config.file=varve.yml")
	if err != nil {
		t.Fatal(err)
	}
	want := &tenant.LimitSet{
		Default: tenant.Limits{SeriesMax: 1000, LabelsMax: 20, AgeMax: 24 * time.Hour},
		Tenants: map[string]tenant.Limits{
			"team-a":    {SamplesPerSecond: 100, RequestBytesMax: 1024, LabelsMax: 20, AgeMax: 24 * time.Hour},
			"anonymous": {SeriesMax: 1000, SeriesPerMetricMax: 5, LabelsMax: 20, AgeMax: 24 * time.Hour},
		},
	}
	if fmt.Sprint(c.Tenants.Limits) != fmt.Sprint(want) {
		t.Errorf("got %v, want %v", c.Tenants.Limits, want)
	}
	again, err := load(limitsYAML(c.Tenants.Limits), nil, "--config.file=varve.yml")
	if err != nil || fmt.Sprint(again.Tenants.Limits) != fmt.Sprint(want) {
		t.Errorf("written and read again: %v, %v", again.Tenants.Limits, err)
	}
	if !strings.Contains(c.YAML(), `"team-a":`) || strings.Contains(Defaults().YAML(), limitsKey) {
		t.Error("the configuration that is shown has other limits")
	}
	for text, want := range map[string]string{
		"limits: 5":                            "varve.yml:1: limits must be a mapping",
		"limits:\n  defaults: {}":              `varve.yml:2: unknown key "defaults" in limits`,
		"limits: {default: {active-serie: 1}}": `varve.yml:1: unknown limit "active-serie" (did you mean active-series?)`,
		"limits: {default: {labels: many}}":    `labels: "many" is not a whole number`,
		"limits: {default: {labels: [1]}}":     `limit "labels" must have one value`,
		"limits: {tenants: {a b: {}}}":         "the byte ' ' in it",
		"limits: {tenants: {a: {}, a: {}}}":    `the key "a" is repeated`,
		"limits: {default: {age: never}}":      `age: "never" is not a duration`,
	} {
		if _, err := load(text, nil, "--config.file=varve.yml"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}
