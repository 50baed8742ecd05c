package transfer

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
)

// A Prometheus sends its results with its external labels. So a stored series that no rule returns counts as
// the copy of the result that has most of its labels, and no others.

// dropCopied removes from joined the rounds in which queries would see a result beside its copy.
func (b *backfill) dropCopied(ctx context.Context, part Part, joined, stored map[string]recorded, rounds reach) error {
	r := b.rules[part.index]
	if !r.mayHaveResults || len(joined) == 0 {
		return nil
	}
	around := reach{rounds.min - r.step, rounds.max + r.step + b.lookback}
	evaluate := func(r recording) (map[string]recorded, error) {
		// record has seen the warnings.
		result, err := b.query(ctx, r, around.min, around.max, func(string) bool { return false })
		return r.relabel(result), err
	}
	r.Query = fmt.Sprintf("timestamp(%s)", r.selector())
	visible, err := evaluate(r)
	b.noteUnseen(r, stored, visible)
	copies, own := maps.Clone(visible), maps.Clone(joined)
	maps.Copy(copies, stored)
	originals := originalsOf(copies, own)
	for i := 0; i < len(b.rules) && len(originals) > 0 && err == nil; i++ {
		if b.rules[i].name == r.name {
			var results map[string]recorded
			results, err = evaluate(b.rules[i])
			maps.Copy(own, results)
			originals = originalsOf(copies, own)
		}
	}
	if err != nil || len(originals) == 0 {
		return err
	}
	points, err := b.storedPoints(ctx, r, reach{around.min - b.lookback, around.max})
	if err != nil {
		return err
	}
	copiedTimes := map[string][]reach{}
	for _, key := range slices.Sorted(maps.Keys(originals)) {
		original := originals[key]
		s, isResult := joined[original]
		if !isResult {
			continue
		}
		s.points = slices.DeleteFunc(s.points, func(p recordedPoint) bool {
			at := int64(p.Timestamp)
			// No query at a round sees the copy's sample for it if the rounds lie far apart, or if only windows are left.
			unseen := r.step > b.lookback || len(points[key]) == 0
			copied := visible[key].has(at) || unseen && stored[key].has(at)
			if copied && at >= rounds.min {
				b.noteCopy(r, s.labels, key)
			}
			return copied
		})
		joined[original] = s
		copiedTimes[original] = appendVisible(copiedTimes[original], points[key], b.lookback)
	}
	for key, times := range copiedTimes {
		b.fitSeams(part, joined[key].points, times, points[key])
	}
	return nil
}

// noteUnseen warns if a rule reads stored results that stand for rounds at which no query sees them.
func (b *backfill) noteUnseen(r recording, stored, visible map[string]recorded) {
	reader := slices.IndexFunc(b.rules, func(other recording) bool { return slices.Contains(other.Metrics, r.name) })
	if r.step <= b.lookback || reader < 0 {
		return
	}
	for key, s := range stored {
		if slices.ContainsFunc(s.points, func(p recordedPoint) bool { return !visible[key].has(int64(p.Timestamp)) }) {
			b.warnings["unseen "+r.name] = fmt.Sprintf("stored results of %s lie more than the lookback before their rounds: "+
				"a rule such as %s sees them only with a range, as in last_over_time(%[1]s[%[3]ds])", r.name, b.rules[reader].name, r.step/1000)
			return
		}
	}
}

func (b *backfill) noteCopy(r recording, result labels.Labels, stored string) {
	if b.skipped[r.name]++; b.warnings["copies"] == "" {
		b.warnings["copies"] = fmt.Sprintf("results that the server has with further labels were skipped, such as %s for %s: "+
			"to continue those series, give the rule groups these labels", result, stored)
	}
}

// originalsOf returns the key of a result for each stored series that is a copy.
func originalsOf(stored, results map[string]recorded) map[string]string {
	distinct := map[string][]string{}
	for _, s := range results {
		names := labelNamesOf([]labels.Labels{s.labels})
		distinct[fmt.Sprintf("%q", names)] = names
	}
	shapes := slices.SortedFunc(maps.Values(distinct), func(a, b []string) int { return cmp.Or(len(b)-len(a), slices.Compare(a, b)) })
	originals := map[string]string{}
	for key, s := range stored {
		_, found := results[key]
		for i := 0; i < len(shapes) && !found; i++ {
			original := s.labels.MatchLabels(true, shapes[i]...).String()
			if _, found = results[original]; found {
				originals[key] = original
			}
		}
	}
	return originals
}
