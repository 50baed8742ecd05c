package config

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestPrometheusRetentionOnlyLengthens(t *testing.T) {
	const day = 24 * time.Hour
	for _, c := range []struct {
		section, more, env, flag string
		want                     time.Duration
		warning                  []string
	}{
		{section: "{retention: {time: 1y}}", want: 365 * day},
		{section: "{retention: {time: 1y}}", flag: "--config.strict", want: 365 * day},
		{section: "{retention: {time: 90d}}", want: 90 * day},
		{section: "{retention: {time: 15d}}", want: 90 * day, warning: []string{"15d", "90d"}},
		{section: "{retention: {time: 1y}}", flag: "--retention.time=90d", want: 90 * day, warning: []string{"1y", "only for 90d"}},
		{section: "{retention: {time: 1y}}", env: "VARVE_RETENTION_TIME=2y", want: 730 * day, warning: []string{"1y", "2y"}},
		{section: "{retention: {time: 1y}}", more: "retention: {time: 30d}", want: 30 * day, warning: []string{"1y", "30d"}},
		{section: "{retention: {time: 1y}}", flag: "--retention.time=0", warning: []string{"1y", "for ever"}},
		{section: "{retention: {size: 5GB}}", want: 90 * day, warning: []string{"5GB", "no bound", "90d"}},
		{section: "{retention: {time: 1y, percentage: 80}}", want: 365 * day, warning: []string{"percentage of 80", "1y"}},
		{section: "{retention: {time: long}}", want: 90 * day, warning: []string{"long", "90d"}},
		{section: "{retention: {time: 1y}, stale_series_compaction_threshold: 0.5}", want: 365 * day, warning: []string{"no stale_series"}},
	} {
		got, err := load("storage: {tsdb: "+c.section+"}\n"+c.more, strings.Fields(c.env), strings.Fields("--config.file=varve.yml "+c.flag)...)
		if err != nil || got.Retention.Time != c.want || got.Retention.Size != 0 || (len(got.Omitted()) == 0) != (c.warning == nil) {
			t.Errorf("%+v: retention %+v, left out %v, %v", c, got.Retention, got.Omitted(), err)
		}
		for _, word := range c.warning {
			if !strings.Contains(fmt.Sprint(got.Omitted()), word) {
				t.Errorf("%+v: no %q in %v", c, word, got.Omitted())
			}
		}
	}
}

func TestPrometheusSectionFollowsAReload(t *testing.T) {
	wanted, err := load("storage.tsdb: {out_of_order_time_window: 10m, retention: {time: 1y}}", nil, "--config.file=varve.yml")
	if err != nil {
		t.Fatal(err)
	}
	got, _, err := Defaults().Follow(wanted)
	if err != nil || got.Retention.Time != 365*24*time.Hour || got.Scrape.LateWindow != 10*time.Minute {
		t.Errorf("retention %s, window %s, %v", got.Retention.Time, got.Scrape.LateWindow, err)
	}
}
