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
