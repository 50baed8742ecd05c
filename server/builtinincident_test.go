package server

import (
	"maps"
	"math"
	"testing"
)

const (
	succeeded = "http.response.status_code=200 "
	crashed   = "http.response.status_code=500 "
)

// steadySeries has had one request a second for half an hour.
func steadySeries(service, attributes string) exportedSeries {
	return exportedSeries{service: service, metric: currentHTTP, attributes: attributes, started: daysAgo, first: 30, atFirst: 1e6, perMinute: 60}
}

// between limits a series to some minutes before noon, and lets it begin with the requests of one minute.
func (s exportedSeries) between(first, last int) exportedSeries {
	s.first, s.last, s.atFirst = first, last, s.perMinute
	return s
}

// wantAbout allows for the extrapolation of rates.
func (v builtInViews) wantAbout(legend, chosen, label string, want map[string]float64) {
	v.t.Helper()
	near := func(got, want float64) bool { return math.Abs(got-want) <= 0.05*math.Abs(want) }
	if got := v.column(legend, chosen, label); !maps.EqualFunc(got, want, near) {
		v.t.Errorf("%s of %q: got %v, want %v", legend, chosen, got, want)
	}
}

func TestApplicationsSaysWhatIsBrokenNow(t *testing.T) {
	v := startWithViews(t, false)
	const production, staging = "deployment.environment.name=production ", "deployment.environment.name=staging "
	slowed := steadySeries("slow", succeeded+"http.route=/a").between(8, 0)
	slowed.slow, slowed.perMinute = true, 600
	alwaysSlow := steadySeries("always slow", succeeded)
	alwaysSlow.slow = true
	idle := steadySeries("idle", succeeded)
	idle.perMinute = 0
	v.export(
		steadySeries("shop", staging+succeeded),
		// The replicas of production have both names of the attribute.
		steadySeries("shop", production+succeeded+"instance=a service.version=1"),
		steadySeries("shop", "deployment.environment=production instance=b service.version=2 "+crashed),
		steadySeries("shop", "deployment.environment=production error.type=Timeout instance=b service.version=2").between(20, 11),
		steadySeries("dead", succeeded).between(30, 10),
		steadySeries("slow", succeeded), slowed, alwaysSlow, idle,
		steadySeries("recovered", succeeded), steadySeries("recovered", crashed).between(20, 10),
		steadySeries("limited", crashed), steadySeries("limited", "otel.metric.overflow=true"),
	)
	const failing, slow, silent, ok = -2, -1, 0, 1
	v.wantAbout(servicesTable+": State", "", "job", map[string]float64{
		"shop@production": failing, "shop@staging": ok, "dead": silent, "slow": slow, "always slow": ok, "idle": ok, "recovered": ok, "limited": failing,
	})
	v.wantAbout(servicesTable+": Error rate", "", "job", map[string]float64{
		"shop@production": 0.5, "shop@staging": 0, "slow": 0, "always slow": 0, "recovered": 0, "limited": 1,
	})
	v.wantAbout(servicesTable+": Status unknown", "", "job", map[string]float64{"limited": 1})
	v.wantAbout("application: Routes: Requests", "limited", "route", map[string]float64{"": 1800, "otel.metric.overflow": 1800})

	v.wantAbout("environments: Errors by status: Errors", "shop@production", "status", map[string]float64{"500": 1800, "Timeout": 600})
	v.wantAbout("environments: Errors by status: Errors", "shop@staging", "status", nil)
	v.wantAbout("environments: Instances: Errors", "shop@production", "instance", map[string]float64{"a": 0, "b": 2400})
	v.wantAbout("environments: Versions: Errors, last 5 min", "shop@production", "service_version", map[string]float64{"1": 0, "2": 1})
}

// For the last four minutes, a second series has as many requests as the first. They fail, and are slow.
func TestApplicationsReadsNativeDeltas(t *testing.T) {
	v := startWithViews(t, false)
	good, bad := steadySeries("a", succeeded), steadySeries("a", crashed).between(3, 0)
	good.deltas, bad.deltas, bad.slow = true, true, true
	v.export(good, bad)
	p95 := map[string]float64{"a": 0.94}
	const list = "all deltas: Services in the last 5 minutes of the range, worst first"
	v.wantAbout(list+": Error rate", "", "job", map[string]float64{"a": 4.0 / 9})
	v.wantAbout(list+": Requests", "", "job", map[string]float64{"a": 1.8})
	v.wantAbout(list+": p95", "", "job", p95)
	v.wantAbout("deltas: Duration, p95: p95", "a", "job", p95)
	v.wantAbout("deltas: Error rate: errors", "a", "job", map[string]float64{"a": 4.0 / 9})
	v.wantAbout("deltas: Errors by status: Errors", "a", "status", map[string]float64{"500": 240})
}
