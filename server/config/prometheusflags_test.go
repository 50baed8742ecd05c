package config

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestOneErrorNamesWhatReplacesEachPrometheusFlag(t *testing.T) {
	same := strings.Fields("--web.enable-lifecycle --web.route-prefix=/ --log.level=warn --query.max-samples=50000000")
	if c, err := load("", nil, same...); err != nil || c.Web.RoutePrefix != "" {
		t.Errorf("prefix %q, %v", c.Web.RoutePrefix, err)
	}
	other := strings.Fields("--storage.tsdb.path /prometheus --storage.tsdb.retention.size=9GB --storage.tsdb.retention.time=1y" +
		" --web.listen-address=:9090 --no-storage.tsdb.wal-compression")
	_, err := load("", nil, slices.Concat(same, other)...)
	for _, want := range []string{"path: use --storage.path", "size: use --retention.size", "time: use --retention.time", "use --http.listen", "compression: leave"} {
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("no %q in %v", want, err)
		}
	}
}

func TestAdviceNamesOnlyExistingSettings(t *testing.T) {
	for _, name := range regexp.MustCompile(`--([a-z.-]+)`).FindAllStringSubmatch(fmt.Sprint(prometheusFlags), -1) {
		if !slices.Contains(settingNames(), name[1]) {
			t.Errorf("%s is no setting", name[0])
		}
	}
	for _, name := range settingNames() {
		if advice := PrometheusAdvice([]string{"--" + name}); advice != "" {
			t.Error(advice)
		}
	}
}

func TestEachFeatureFlagHasItsSettings(t *testing.T) {
	for feature := range featureSettings {
		_, err := load("", nil, "--enable-feature", feature)
		advice := regexp.MustCompile(`--enable-feature: use (.*)`).FindStringSubmatch(fmt.Sprint(err))
		if advice == nil {
			t.Fatalf("%s: %v", feature, err)
		}
		if c, err := load("", nil, strings.Fields(advice[1])...); err != nil || !strings.Contains(c.Flags()["enable-feature"], feature) {
			t.Errorf("%s does not turn %s on: %v", advice[1], feature, err)
		}
	}
	if _, err := load("", nil, "--otlp.convert-deltas", "--otlp.native-deltas"); !strings.Contains(fmt.Sprint(err), "exclude each other") {
		t.Errorf("both ways with deltas: %v", err)
	}
}
