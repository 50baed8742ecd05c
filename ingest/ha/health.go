package ha

import (
	"fmt"
	"strings"
	"time"
)

const (
	// A standby is no replica if the elected one lacks the series of one in foreignShare of its samples.
	foreignShare = 10
	// exampleBytesMax bounds the labels of such a series in the status.
	exampleBytesMax = 256
)

// health is how a replica compares with the others.
type health struct {
	newest   int64         // of its timestamps, but no later than their arrival
	lag      time.Duration // behind the newest replica, at its last write
	lagSince time.Time     // from when lag has been above Failover; zero: it is not
	lagSaid  bool

	window           time.Time // when the counts began
	offered, lacking int       // its samples, and those of series that the elected replica does not send
	example          string    // of these series
	foreign          time.Time // when the counts last showed that it is no replica; zero: not lately
}

// heardLocked notes a request of a replica.
func (t *Tracker) heardLocked(p *pair, r *replica, q *request) {
	now := t.options.Now()
	r.heard = now
	if q.Oldest > q.Newest {
		return
	}
	r.newest = max(r.newest, min(q.Newest, now.UnixMilli()), 1)
	best := r.newest
	for _, other := range p.replicas {
		best = max(best, other.newest)
	}
	r.lag = time.Duration(best-r.newest) * time.Millisecond
	switch {
	case r.lag <= t.options.Failover:
		r.lagSince = time.Time{}
		r.lagSaid = false
	case r.lagSince.IsZero():
		r.lagSince = now
	case t.lags(r, now) && !r.lagSaid:
		r.lagSaid = true
		t.options.Log.Warn("HA replica lags", "tenant", p.Tenant, "pair", p.Pair, "replica", q.Replica, "lag", r.lag)
	}
}

// lags reports whether a replica that writes has been more than Failover behind for a whole Failover.
func (t *Tracker) lags(r *replica, now time.Time) bool {
	return !r.lagSince.IsZero() && now.Sub(r.lagSince) >= t.options.Failover && t.writes(r, now)
}

func (t *Tracker) writes(r *replica, now time.Time) bool {
	return now.Sub(r.heard) <= max(2*t.options.Failover, time.Minute)
}

// outrunLocked reports whether the elected replica lags behind a sender.
func (t *Tracker) outrunLocked(p *pair, sender string) bool {
	elected, other := p.replicas[p.row.Replica], p.replicas[sender]
	return elected != nil && other != nil && p.refusal == nil && t.lags(elected, t.options.Now()) &&
		other.newest-elected.newest > t.options.Failover.Milliseconds()
}

// judgeLocked decides from time to time whether a standby is a replica of the elected one.
func (t *Tracker) judgeLocked(p *pair, name string, r *replica) {
	now := t.options.Now()
	if now.Sub(r.window) < t.patience() {
		return
	}
	before := r.foreign
	if r.lacking > 0 && r.lacking*foreignShare >= r.offered {
		r.foreign = now
	}
	if name == p.row.Replica || now.Sub(r.foreign) > lagMax*t.options.Failover && now.Sub(r.foreign) > 2*t.patience() {
		r.foreign = time.Time{}
	}
	if before.IsZero() && !r.foreign.IsZero() {
		t.options.Log.Warn("HA senders are not replicas", "tenant", p.Tenant, "pair", p.Pair, "problem", r.foreignProblem(p, name))
	}
	r.window = now
	r.offered = 0
	r.lacking = 0
}

func (r *replica) foreignProblem(p *pair, name string) string {
	example := ""
	if r.example != "" {
		example = ", such as " + strings.ToValidUTF8(r.example[:min(len(r.example), exampleBytesMax)], "")
	}
	return fmt.Sprintf("in the HA pair %s, %s sends series that the elected replica %s does not send%s. "+
		"They are stored late, and a restart of this node loses the newest. Let both replicas scrape the same targets. "+
		"If they shall scrape different targets, give them an external label that differs, and name it in ha.pair-labels",
		p.Pair, name, p.row.Replica, example)
}

// problemsLocked says what is wrong with the replicas of a pair.
func (t *Tracker) problemsLocked(p *pair, name string) (all []string) {
	r := p.replicas[name]
	if !r.foreign.IsZero() {
		all = append(all, r.foreignProblem(p, name))
	}
	if t.lags(r, t.options.Now()) {
		all = append(all, fmt.Sprintf("in the HA pair %s, the samples of %s are %v behind those of the newest replica: "+
			"look at its remote write queue and its clock", p.Pair, name, r.lag.Round(time.Second)))
	}
	return all
}

// eachWriterLocked visits the replicas that write to this home.
func (t *Tracker) eachWriterLocked(visit func(*replica)) {
	now := t.options.Now()
	for _, p := range t.pairs {
		for _, r := range p.replicas {
			if p.tenure != (tenure{}) && t.writes(r, now) {
				visit(r)
			}
		}
	}
}
