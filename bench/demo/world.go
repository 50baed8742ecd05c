package demo

import (
	"math"
	"math/rand/v2"
	"time"
)

const (
	day = 24 * time.Hour
	// rolloutAge is how long before the start the faulty version is deployed.
	rolloutAge = 25 * time.Minute
)

// world is the shop, its hosts and its services at the time of the recorder's scrape.
type world struct {
	recorder
	random         *rand.Rand
	start, rollout time.Time
	traffic        float64 // relative to the usual

	payments, collector *exporter
	exported            time.Time
}

func newWorld(start time.Time, random *rand.Rand) *world {
	return &world{
		recorder: recorder{at: start.Add(-history), series: map[seriesKey]*series{}},
		random:   random, start: start, rollout: start.Add(-rolloutAge),
		payments:  newExporter(start.Add(-2*day), "service.name", "payments", "service.instance.id", paymentsHost),
		collector: newExporter(start.Add(-12*day), "host.name", paymentsHost, "os.type", "linux"),
	}
}

// advance records all scrapes up to now. After a long pause it records only the last hours.
func (w *world) advance(now time.Time) {
	if excess := now.Sub(w.at) - history; excess > 0 {
		w.at = w.at.Add(excess.Truncate(interval))
	}
	for !w.at.After(now) {
		w.traffic = w.about(1+0.08*w.wave(47*time.Minute)+0.04*w.wave(13*time.Minute), 0.03)
		w.scrapeShop()
		w.scrapeHosts()
		w.scrapeServices()
		w.scrapeKubernetes()
		w.recordPastAlert()
		if w.at.Sub(w.exported) >= exportInterval {
			w.exported = w.at
			w.exportPayments()
			w.exportHost()
		}
		w.endScrape()
	}
}

// wave swings between -1 and 1.
func (w *world) wave(period time.Duration) float64 {
	return math.Sin(2 * math.Pi * w.at.Sub(w.start).Seconds() / period.Seconds())
}

// about adds noise to a value. The deviation is relative.
func (w *world) about(value, deviation float64) float64 {
	return value * max(0, 1+deviation*w.random.NormFloat64())
}

// whole rounds up or down at random, so that rare events keep their mean.
func (w *world) whole(value float64) float64 { return math.Floor(value + w.random.Float64()) }

// events returns how many things happen between two scrapes, given their rate at the usual traffic.
func (w *world) events(perSecond float64) float64 {
	return w.whole(w.about(perSecond*w.traffic*interval.Seconds(), 0.06))
}

// recordPastAlert writes what the rule ShopErrorRateHigh would have written before the start. The server
// continues the alert from these series, as it does after an import of Prometheus's history.
func (w *world) recordPastAlert() {
	const hold = 5 * time.Minute // the rule's "for"
	activeAt := w.rollout.Add(time.Minute)
	if w.at.Before(activeAt) {
		return
	}
	alert := labels("").with("alertname", "ShopErrorRateHigh").with("severity", "critical")
	firing := alert.with("alertstate", "firing")
	if w.at.After(w.start) {
		// The server writes these series from here on, so they must get no stale marker.
		w.find("ALERTS", firing).last = w.at
		w.find("ALERTS_FOR_STATE", alert).last = w.at
		return
	}
	w.gauge("ALERTS_FOR_STATE", alert, float64(activeAt.Unix()))
	if w.at.Sub(activeAt) < hold {
		w.gauge("ALERTS", alert.with("alertstate", "pending"), 1)
	} else {
		w.gauge("ALERTS", firing, 1)
	}
}
