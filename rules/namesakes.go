package rules

import (
	"fmt"
	"math"
	"time"

	"github.com/prometheus/prometheus/promql"

	"github.com/varve-db/varve/rules/ledger"
)

// namesakes are the rules of a group that record one metric. The storage refuses no second value for a series
// and a time, so these rules compare their results.
type namesakes struct {
	last int // the index of the last rule
	// values has the bits of each series' result in the round of at, up to the rule with the index ran.
	values map[uint64]uint64
	at     time.Time
	ran    int
}

func joinNamesakes(list []*rule) {
	first := map[string]*recording{}
	for i, r := range list {
		switch other := first[r.name]; {
		case r.recording == nil:
		case other == nil:
			first[r.name] = r.recording
		default:
			if other.namesakes == nil {
				other.namesakes = &namesakes{}
			}
			r.recording.namesakes = other.namesakes
			other.namesakes.last = i
		}
	}
}

// collisions returns a warning if an earlier rule has another value for one of a rule's series.
func (n *namesakes) collisions(rule int, at time.Time, samples promql.Vector) (warnings []string) {
	if n == nil {
		return nil
	}
	if rule <= n.ran || !at.Equal(n.at) || n.values == nil {
		n.values = make(map[uint64]uint64, len(samples))
	}
	n.at = at
	n.ran = rule
	for _, s := range samples {
		hash, bits := s.Metric.Hash(), math.Float64bits(s.F)
		if s.H != nil {
			bits = ledger.HistogramBits(s.H)
		}
		if earlier, taken := n.values[hash]; !taken {
			n.values[hash] = bits
		} else if earlier != bits && warnings == nil {
			warnings = []string{fmt.Sprintf("an earlier rule of the group records another value for %s, and only one value is kept", s.Metric)}
		}
	}
	if rule == n.last {
		n.values = nil
	}
	return warnings
}
