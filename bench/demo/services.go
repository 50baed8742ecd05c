package demo

import "time"

// sites are probed as by the blackbox exporter.
var sites = []struct {
	url         string
	certificate time.Duration // is valid for this long after the start
	outage      time.Duration // lasted this long, two and a half hours before the start
}{
	{url: "https://shop.example.com", certificate: 61 * day},
	{url: "https://api.example.com", certificate: 23 * day},
	{url: "https://blog.example.com", certificate: 78 * day, outage: 90 * time.Second},
}

func (w *world) scrapeServices() {
	sinceOutage := w.at.Sub(w.start.Add(-150 * time.Minute))
	for _, site := range sites {
		l, success := target("sites", site.url), 1.0
		if sinceOutage >= 0 && sinceOutage < site.outage {
			success = 0
		}
		w.gauge("up", l, 1)
		w.gauge("probe_success", l, success)
		w.gauge("probe_duration_seconds", l, w.about(0.14, 0.15))
		w.gauge("probe_ssl_earliest_cert_expiry", l, float64(w.start.Add(site.certificate).Unix()))
	}
	postgres := target("postgres", "db-1:9187")
	w.gauge("up", postgres, 1)
	w.gauge("pg_up", postgres, 1)

	redis := target("redis", "cache-1:9121")
	w.gauge("up", redis, 1)
	w.gauge("redis_up", redis, 1)
	w.count("redis_keyspace_hits_total", redis, w.events(900))
	w.count("redis_keyspace_misses_total", redis, w.events(45))
}
