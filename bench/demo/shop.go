package demo

import (
	"math"
	"strconv"
)

// pod is one process of the shop.
type pod struct {
	name, host, version string
	// faulty means that it holds its database connections too long, so that checkouts wait and fail.
	faulty bool
}

var (
	pods = []pod{
		{name: "shop-5d9c7-x2k8p", host: "web-1", version: "2.3.1"},
		{name: "shop-5d9c7-m4tqz", host: "web-2", version: "2.3.1"},
		{name: "shop-5d9c7-h7wbn", host: "web-3", version: "2.3.1"},
	}
	// canary replaces the pod of its host at the rollout.
	canary = pod{name: "shop-8f6b4-r9vcd", host: "web-2", version: "2.4.0", faulty: true}
)

// route is the load of one path on one pod.
type route struct {
	path          string
	perSecond     float64
	medianSeconds float64
}

const checkout = "/checkout"

var (
	routes       = []route{{"/products", 42, 0.03}, {"/search", 26, 0.07}, {"/cart", 18, 0.02}, {checkout, 14, 0.12}}
	bucketBounds = []float64{0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, math.Inf(1)}
)

// shopPods returns the pods that run at the time of the scrape.
func (w *world) shopPods() (running []pod) {
	for _, p := range pods {
		if p.host == canary.host && !w.at.Before(w.rollout) {
			p = canary
		}
		running = append(running, p)
	}
	return running
}

func (w *world) scrapeShop() {
	const poolSize = 50
	for _, p := range w.shopPods() {
		l := target("shop", p.host+":8080").with("pod", p.name).with("version", p.version)
		connections := w.about(9*w.traffic, 0.07)
		if p.faulty {
			connections = min(poolSize, 4.5*connections)
		}
		w.gauge("up", l, 1)
		w.gauge("shop_build_info", l, 1)
		w.gauge("shop_db_connections_in_use", l, w.whole(connections))
		w.gauge("shop_db_connections_max", l, poolSize)
		w.gauge("process_resident_memory_bytes", l, w.whole(w.about(0.4*gib, 0.03)))
		w.count("process_cpu_seconds_total", l, w.about(w.traffic*interval.Seconds(), 0.06))
		for _, r := range routes {
			w.serve(l.with("route", r.path), r, p.faulty && r.path == checkout)
		}
	}
}

// serve records a route's requests since the last scrape.
func (w *world) serve(l labels, r route, broken bool) {
	errorShare, median := w.about(0.002, 0.5), w.about(r.medianSeconds, 0.1)
	if broken {
		errorShare, median = min(1, w.about(0.7, 0.12)), 5*median
	}
	requests := w.events(r.perSecond)
	failed := w.whole(requests * errorShare)
	w.count("http_requests_total", l.with("code", "200"), requests-failed)
	w.count("http_requests_total", l.with("code", "500"), failed)

	// The durations are log-normal.
	const sigma = 0.6
	for _, bound := range bucketBounds {
		share := math.Erfc(-math.Log(bound/median)/(sigma*math.Sqrt2)) / 2
		w.count("http_request_duration_seconds_bucket", l.with("le", strconv.FormatFloat(bound, 'g', -1, 64)), math.Round(requests*share))
	}
	w.count("http_request_duration_seconds_count", l, requests)
	w.count("http_request_duration_seconds_sum", l, requests*median*math.Exp(sigma*sigma/2))
}
