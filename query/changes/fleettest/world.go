package fleettest

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"
)

const (
	day   = 86400
	never = math.MaxInt64
)

type where = map[string]string

// world is what happens in the cluster. Its times are seconds since 1970.
type world struct {
	dice
	fleet    *Fleet
	interval float64
	// onset and until bound the incident, and end is the last scrape.
	onset, until, end int64
	services          []*service
	victim            *service
	nodes             []string
	addresses         int
	effects           []effect
	ones              []float64
	// Clusters differ in the labels of their applications' series.
	oneJob, nodeLabel, versionLabel bool
	// native adds a native histogram to each pod, and large adds 18 metrics to each service.
	native, large bool
}

type service struct {
	name, version, replicaSet string
	routes                    []route
	pods                      []*pod
	size                      int // the first number of pods
	memoryBytes               float64
	// At each scrape: the traffic as a factor, and the number of pods that share it.
	load, serving []float64
}

type route struct {
	name                              string
	perSecond, medianSeconds, failing float64
}

type pod struct {
	name, node, address, version, replicaSet string
	born, died                               int64
	restarts                                 []int64
	// The process does not answer from downFrom until downUntil.
	downFrom, downUntil int64
}

// effect multiplies a signal in the places that have some labels.
type effect struct {
	signal string
	where  where
	factor func(at int64) float64
}

func newWorld(o Options, d dice) *world {
	w := &world{dice: d, fleet: &Fleet{}, interval: o.Interval.Seconds(), end: o.End.Unix(), large: o.Series > 0,
		oneJob: d.IntN(2) == 0, nodeLabel: d.IntN(2) == 0, versionLabel: d.IntN(3) == 0}
	ends := []int64{w.end - day, w.end}
	if o.OneDay {
		ends = ends[1:]
	}
	for _, end := range ends {
		for back := int64(o.History / o.Interval); back >= 0; back-- {
			w.fleet.times = append(w.fleet.times, end-back*int64(w.interval))
		}
	}
	w.ones = w.each(func(int) float64 { return 1 })
	w.mark(o.Marking)
	for i := range max(5, o.Series/1000) {
		w.nodes = append(w.nodes, fmt.Sprint("node-", i+1))
	}
	w.addService("checkout", "/cart", "/pay", "/orders")
	w.addService("catalog", "/products", "/prices", "/reviews")
	w.addService("search", "/search", "/suggest", "/filters")
	w.victim = pick(d, w.services...)
	for 100*w.addresses < o.Series { // A pod of a large fleet has over 100 series.
		w.addService(fmt.Sprint("backend", len(w.services)), "/get", "/put", "/list")
	}
	restarted := pick(d, pick(d, w.services...).pods...)
	restarted.restarts = []int64{w.onset - d.minutes(90, 240)}
	return w
}

// mark draws the times of the incident and of the question.
func (w *world) mark(m Marking) {
	w.until = w.end
	w.onset = w.end - w.minutes(18, 45)
	start := w.onset + w.minutes(-2, 2)
	switch m {
	case Wide:
		recovered := pick(w.dice, 0, w.minutes(5, 15))
		w.until -= recovered
		w.onset -= recovered
		start = w.onset - w.minutes(20, 45)
	case Late:
		start = w.end - w.minutes(8, 32)
		w.onset = start - 35*60
	}
	w.fleet.Question = Question{Start: moment(start), End: moment(w.end), Marking: m}
}

func moment(at int64) time.Time { return time.Unix(at, 0).UTC() }

func (w *world) addService(name string, routes ...string) {
	s := &service{name: name, version: fmt.Sprintf("%d.%d.0", 1+w.IntN(3), w.IntN(30)), replicaSet: name + "-" + w.suffix(9),
		size: 3 + w.IntN(3), memoryBytes: w.between(2e8, 4e8)}
	if w.large {
		s.size = 20
	}
	for _, name := range routes {
		s.routes = append(s.routes, route{name, w.between(4, 16), w.between(0.025, 0.08), w.between(0.001, 0.003)})
	}
	for range s.size {
		w.addPod(s, w.end-3*day-w.minutes(0, 5))
	}
	drift := w.drift(0.025)
	s.load = w.each(func(i int) float64 { return w.rhythm(i) * drift() })
	w.services = append(w.services, s)
}

func (w *world) addPod(s *service, at int64) {
	w.addresses++
	s.pods = append(s.pods, &pod{name: s.replicaSet + "-" + w.suffix(5), node: w.nodes[(w.addresses+w.IntN(2))%len(w.nodes)],
		address: fmt.Sprintf("10.8.%d.%d", w.addresses/250, 2+w.addresses%250), version: s.version, replicaSet: s.replicaSet,
		born: at, died: never})
}

// rollOut replaces the pods one by one, and returns where the new ones are.
func (w *world) rollOut(s *service, at int64) where {
	r := Rollout{Service: s.name, From: s.version, To: s.version[:len(s.version)-1] + "1", Start: moment(at), Asked: s == w.victim}
	s.version = r.To
	s.replicaSet = s.name + "-" + w.suffix(9)
	pause := w.minutes(2, 8) / int64(len(s.pods))
	for _, old := range slices.Clone(s.pods) {
		w.addPod(s, at)
		at += pause
		old.died = at
	}
	r.End = moment(at)
	w.fleet.Rollouts = append(w.fleet.Rollouts, r)
	return where{"service": s.name, "version": s.version}
}

// scale adds pods, or removes some if by is negative.
func (w *world) scale(s *service, at int64, by int) {
	w.fleet.Scalings = append(w.fleet.Scalings, Scaling{s.name, s.size, s.size + by, moment(at)})
	for range by {
		w.addPod(s, at+w.minutes(0, 1))
	}
	for i := range -by {
		s.pods[i].died = at
	}
}

// rhythm is the daily cycle at a scrape.
func (w *world) rhythm(i int) float64 {
	angle := 2 * math.Pi * float64(w.fleet.times[i]%day) / day
	return 1 - 0.45*math.Cos(angle-0.8) + 0.08*math.Sin(2*angle)
}

// each computes a value for each scrape.
func (w *world) each(value func(i int) float64) []float64 {
	values := make([]float64, len(w.fleet.times))
	for i := range values {
		values[i] = value(i)
	}
	return values
}

// factors returns the product of the effects on a signal in a place, for each scrape.
func (w *world) factors(signal string, place labels.Labels) []float64 {
	product := w.ones
	for _, e := range w.effects {
		if e.signal == signal && has(place, e.where) {
			product = w.each(func(i int) float64 { return product[i] * e.factor(w.fleet.times[i]) })
		}
	}
	return product
}

func (p *pod) exists(at int64) bool { return p.born <= at && at < p.died }

func (p *pod) answers(at int64) bool { return p.exists(at) && (at < p.downFrom || at > p.downUntil) }

// started returns when the pod's process last started, and how often it has restarted.
func (p *pod) started(at int64) (since int64, restarts int) {
	restarts, _ = slices.BinarySearch(p.restarts, at+1)
	if restarts == 0 {
		return p.born, 0
	}
	return p.restarts[restarts-1], restarts
}
