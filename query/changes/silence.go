package changes

import (
	"context"
	"slices"
	"time"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
)

// silenceRecordings come from rules/definition/targets.yml. Their value is the time of a target's last sample.
var silenceRecordings = []string{"builtin:host_silent", "builtin:target_silent"}

// explainSilence reports whether the expression shows a target whose agent has stopped sending, and then adds a note.
// Such a graph falls minutes after the last sample, so whatever changes with it is a coincidence.
func (s *search) explainSilence(ctx context.Context) (bool, error) {
	all := selectors(s.expr)
	at := slices.IndexFunc(all, func(v *parser.VectorSelector) bool { return slices.Contains(silenceRecordings, v.Name) })
	if at < 0 {
		return false, nil
	}
	var lastSample float64
	selector := &parser.VectorSelector{LabelMatchers: all[at].LabelMatchers}
	err := s.run(ctx, "max("+selector.String()+")", s.grid, func(m promql.Matrix) error {
		for _, series := range m {
			for _, p := range series.Floats {
				if p.T > s.report.Start*1000 {
					lastSample = max(lastSample, p.F)
				}
			}
		}
		return nil
	})
	if err != nil || lastSample == 0 {
		return false, err
	}
	s.note("The target's agent stopped sending samples at %s UTC, so the metrics in this range cannot show the cause. "+
		"Look at the host's graphs before that time, and read the agent's log.", time.Unix(int64(lastSample), 0).UTC().Format(time.DateTime))
	return true, nil
}
