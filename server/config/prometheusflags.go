package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

const (
	alwaysOn  = "leave it out: it is always on"
	noSetting = "leave it out: Varve has no such setting"
)

// prometheusFlags say what replaces the flags of Prometheus that begin with a prefix. The first
// match counts. They are no aliases: Varve must not write into Prometheus's folder, and its
// port takes writes, which Prometheus's does not.
var prometheusFlags = []struct{ prefix, advice string }{
	{"storage.tsdb.path", "use --storage.path with a new folder; varve import prometheus-tsdb copies the old data"},
	{"storage.tsdb.retention.size", "use --retention.size"},
	{"storage.tsdb.retention", "use --retention.time"},
	{"web.listen-address", "use --http.listen; without --web.config.file, whoever reaches the port can write"},
	{"web.read-timeout", "use --http.read-timeout"},
	{"web.max-connections", "use --http.max-connections"},
	{"web.cors.origin", "use --web.cors-origin"},
	{"web.enable-remote-write-receiver", alwaysOn},
	{"web.enable-otlp-receiver", alwaysOn},
	{"web.console.", "leave it out: Varve has no console templates"},
	{"rules.max-concurrent-evals", "use --rules.max-concurrency"},
	{"rules.alert.for-grace-period", "leave it out: an alert's for goes on after a restart"},
	{"auto-gomemlimit", "use --storage.memory"},
	{"enable-feature", "leave it out: exemplars, native histograms and experimental functions need no flag"},
	{"storage.tsdb.", noSetting}, {"storage.remote.", noSetting}, {"storage.agent.", noSetting}, {"auto-gomaxprocs", noSetting},
	{"alertmanager.notification-", noSetting}, {"alertmanager.drain-", noSetting}, {"scrape.discovery-reload-interval", noSetting},
	{"scrape.adjust-timestamps", noSetting}, {"scrape.timestamp-tolerance", noSetting}, {"web.remote-write-receiver.", noSetting},
	{"web.page-title", noSetting}, {"web.user-assets", noSetting}, {"web.max-notifications-", noSetting}, {"web.search.", noSetting},
}

// PrometheusAdvice returns what to use for each of Prometheus's flags in args, as lines to
// append to an error; "" if there are none.
func PrometheusAdvice(args []string) string {
	var lines []string
	for i, arg := range args {
		flag, value, hasValue := strings.Cut(arg, "=")
		if !hasValue && i+1 < len(args) {
			value = args[i+1]
		}
		var settings string
		if flag == "--enable-feature" {
			settings = featureAdvice(value)
		}
		for _, known := range prometheusFlags {
			if strings.HasPrefix(flag, "--"+known.prefix) || strings.HasPrefix(flag, "--no-"+known.prefix) {
				lines = append(lines, fmt.Sprintf("\n  %s: %s", flag, cmp.Or(settings, known.advice)))
				break
			}
		}
	}
	if len(lines) == 0 {
		return ""
	}
	return "\nThese flags are Prometheus's:" + strings.Join(slices.Compact(lines), "") + "\nvarve prometheus accepts them as they are."
}
