package catchup

import (
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/series"
)

// In some times the pedigree may lack schedules: a region was alone, has run release 0.3.0, has lost a shard, or has had
// over schedulesMax schedules. Any sample of those times may be a rule's result, whatever its name. So a copy
//
//   - leaves out a sample that may repeat a result of this region, and lists a gap (repeats.go);
//   - withholds each series that names a tenant which the reader may not have, and the reader lists a gap.

// untimed has such times by region.
type untimed map[string][]span

const allRegions = ""

func (p pedigree) untimed() untimed {
	u := untimed{}
	schedules := 0
	for _, f := range p {
		switch f.Kind {
		case factRuns:
			schedules++
		case factTimed: // Its peers of that time may be gone.
			u[allRegions] = append(u[allRegions], minus([]span{always}, f.Spans)...)
		case factUntimed, factOwn:
			u[f.By] = append(u[f.By], f.Spans...)
		}
	}
	if schedules >= schedulesMax {
		u[allRegions] = []span{always}
	}
	return u
}

// times returns those of any region.
func (u untimed) times() (all []span) {
	for _, spans := range u {
		all = append(all, spans...)
	}
	return union(all)
}

// inTwo reports whether two times may have results of unknown schedules from different regions.
func (u untimed) inTwo(a, b int64) bool {
	for one, first := range u {
		for other, second := range u {
			if (one != other || one == allRegions) && covers(first, a) && covers(second, b) {
				return true
			}
		}
	}
	return false
}

// untimedUntil returns the fact that this region may have results of unknown schedules up to a time.
func (t *term) untimedUntil(end int64) fact {
	return fact{Kind: factUntimed, By: t.o.Link.Name(), Spans: []span{{-timeMax, end}}}
}

// marksShowLoss reports whether this shard was restored, or another one given up, and watch has yet to act on that.
func (s *Service) marksShowLoss() (bool, error) {
	for _, peer := range s.o.Link.Peers() {
		m, err := readRow[mark](s.o.Rows, rowKey(kindMark, peer))
		if err != nil {
			return false, err
		}
		marked := func(n placement.Number) bool { return slices.Contains(m.Shards, n) }
		if m != nil && (m.Store != s.o.Shard.StoreID() || slices.ContainsFunc(s.givenUp(), marked)) {
			return true, nil
		}
	}
	return false, nil
}

// lossUnplanned reports whether a shard may have lost a tenant's schedules, and no refill has noted that yet.
func (t *term) lossUnplanned(tenant string, replies []Reply) bool {
	if _, others, ended := t.shards(); len(others)+ended == 0 {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, j := range t.jobs {
		if j.Tenant == tenant && j.After != 0 && !j.Parted && j.Plan.Loss.Contact != 0 && j.Cause != causeReplaced {
			return true
		}
	}
	return slices.ContainsFunc(replies, func(r Reply) bool { return r.Restored })
}

// upgradeFacts returns what a pedigree lacks about this region's upgrade from release 0.3.0.
func (t *term) upgradeFacts(p pedigree) pedigree {
	own := func(f fact) bool { return f.By == t.o.Link.Name() }
	wasOlder := slices.Contains(p.times(factMixed, own), always) // See untraced.
	if !wasOlder || len(p.times(factTimed, own)) > 0 {
		return nil
	}
	return pedigree{{Kind: factTimed, By: t.o.Link.Name(), Spans: []span{{t.o.Now().UnixMilli(), timeMax}}}}
}

// withholding returns the times of a series that a peer does not get, since a rule may have recorded them from Varve's
// own metrics about another tenant.
func (t *term) withholding(peer, tenant string, recorded []string) func(labels.Labels) []span {
	facts := t.pedigreeOf(tenant)
	ever := facts.roundsByMetric()
	unknown := facts.untimed().times()
	return func(ls labels.Labels) []span {
		asOwn := func(name string) string {
			if name == series.MetricName {
				return "varve_"
			}
			return ls.Get(name)
		}
		if t.o.Hides == nil || !t.o.Hides(peer, asOwn) {
			return nil
		}
		if metric := ls.Get(series.MetricName); ever[metric] != nil || slices.Contains(recorded, metric) {
			return []span{always}
		}
		return unknown
	}
}
