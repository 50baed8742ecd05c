package config

import (
	"slices"
	"strings"
	"testing"

	"github.com/varve-db/varve/rules/definition"
)

const keepsLong = `
downsample.widths: 1h
retention:
  time: 2y
  min-time: 30d
  grace: 3d
  policies: [{match: debug, keep: 1d}, {resolution: 1h, keep: 5y}]
`

func mustLoad(t *testing.T, file string, env []string, flags ...string) Config {
	t.Helper()
	c, err := load(file, env, append(flags, "--config.file=varve.yml")...)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// kept writes the time, the minimum time, the grace, the resolutions and what the policies keep.
func kept(o Common) string {
	v := o.Values()
	words := []string{v[retentionSetting], v[timeMinSetting], v[GraceSetting], v[widthsSetting]}
	for line := range strings.Lines(v[policiesKey]) {
		if keep, ok := strings.CutPrefix(line, "- keep: "); ok {
			words = append(words, strings.TrimSpace(keep))
		}
	}
	return strings.Join(words, " ")
}

func TestOnlyAStatedValueShortens(t *testing.T) {
	for _, c := range []struct{ before, file, env, flag, want string }{
		{before: keepsLong, file: "{}", want: "2y 30d 3d 1h 5y"},
		{before: keepsLong, file: "retention: {policies: }", want: "2y 30d 3d 1h 5y"},
		{before: keepsLong, file: "retention: {policies: []}", want: "2y 30d 3d 1h"},
		{before: keepsLong, file: "retention: {time: 90d, min-time: 0, grace: 1d}", want: "90d 0s 1d 1h 5y"},
		{before: keepsLong, file: "{}", env: "VARVE_RETENTION_TIME=7d", want: "1w 1w 3d 1h 5y"},
		{before: keepsLong, file: "{}", flag: "--downsample.widths=none", want: "2y 30d 3d none 5y"},
		{before: keepsLong, file: "storage.tsdb: {retention: {time: 3y}}", want: "3y 30d 3d 1h 5y"},
		{before: "retention: {time: 0}", file: "{}", want: "0s 0s 1d none"},
		// The file from before a mistake undoes it.
		{before: "retention: {time: 7d, grace: 0, policies: [{match: up, keep: 1d}]}", file: "{}", want: "90d 0s 1d none"},
	} {
		before := mustLoad(t, c.before, nil)
		wanted := mustLoad(t, c.file, strings.Fields(c.env), strings.Fields(c.flag)...)
		if got := kept(wanted.Holding(before.Common().Policy()).Common()); got != c.want {
			t.Errorf("%+v: a start has %s", c, got)
		}
		if c.flag != "" {
			continue // The resolutions need a restart.
		}
		if got, _, err := before.Follow(wanted); err != nil || kept(got.Common()) != c.want {
			t.Errorf("%+v: a reload has %s, %v", c, kept(got.Common()), err)
		}
		text, err := wanted.Common().Stated()
		if err != nil {
			t.Fatal(err)
		}
		if got, err := ParseStated(text); err != nil || kept(got.Holding(before.Common().Policy())) != c.want {
			t.Errorf("%+v: a dry run of %s differs: %v", c, text, err)
		}
	}
}

func TestANodeWithoutSettingsFollowsItsCluster(t *testing.T) {
	long, short := mustLoad(t, keepsLong, nil).Common(), mustLoad(t, "retention: {time: 180d}", nil).Common()
	own := mustLoad(t, "{}", nil).Holding(long.Policy()).Common()
	if d := short.Differences(own); d != nil {
		t.Errorf("the node still has the values of its start: %v", d)
	}
}

func TestPrometheusDefaultsChangeNothing(t *testing.T) {
	before := mustLoad(t, "retention: {time: 2y}", nil).Common().Policy()
	for line, want := range map[string]string{"": "2y", "--storage.tsdb.retention.time=15d": "15d"} {
		c, err := loadPrometheus(line, withAlertmanager, "VARVE_SELF_SCRAPE_INTERVAL=15s")
		if got := c.Holding(before).Values(); err != nil || got[retentionSetting] != want || got["rules.own-alerts"] != "false" {
			t.Errorf("%q: retention %s, own alerts %s, %v", line, got[retentionSetting], got["rules.own-alerts"], err)
		}
	}
}

const withAlertmanager = "alerting: {alertmanagers: [{static_configs: [{targets: ['127.0.0.1:9093']}]}]}\n"

func TestOwnAlertsAreOnWithAReceiver(t *testing.T) {
	RegisterOwnAlerts("groups: []")
	defer RegisterOwnAlerts("")
	for _, c := range []struct{ file, flag, want string }{
		{file: withAlertmanager, want: definition.DefaultOwnAlerts},
		{file: withAlertmanager, flag: "--rules.own-alerts", want: definition.OwnAlerts},
		{file: withAlertmanager, flag: "--rules.own-alerts=false"},
		{file: withAlertmanager, flag: "--self-scrape.interval=0"},
		{file: withAlertmanager, flag: "--self-scrape.interval=10m"},
		{file: withAlertmanager + "remote_write: [{url: 'http://127.0.0.1:1'}]", flag: "--agent"},
		{file: "{}"},
	} {
		if got := mustLoad(t, c.file, nil, strings.Fields(c.flag)...).RuleFiles(); !slices.Equal(got, strings.Fields(c.want)) {
			t.Errorf("%+v: %q", c, got)
		}
	}
}
