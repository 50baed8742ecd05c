package changes

import (
	"cmp"
	"encoding/json"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
)

// labelledQuestion is a line of questions.jsonl. A quiet range has no cause.
type labelledQuestion struct {
	World, Set, Query string
	Start, End        int64
	Cause             []map[string]string
}

// recordedSeries is a line of a world's file.
type recordedSeries struct {
	Metric     map[string]string
	Values     []float64
	Timestamps []int64
}

// BenchmarkLabelledIncidents scores the leads beside a z-score. VARVE_INCIDENTS names a folder with questions.jsonl,
// and a file WORLD.jsonl for each world. Run it with -v, or the table is cut.
func BenchmarkLabelledIncidents(b *testing.B) {
	folder := os.Getenv("VARVE_INCIDENTS")
	if folder == "" {
		b.Skip("VARVE_INCIDENTS names no folder")
	}
	worlds := map[string][]labelledQuestion{}
	for _, q := range readLines[labelledQuestion](b, filepath.Join(folder, "questions.jsonl")) {
		worlds[q.World] = append(worlds[q.World], q)
	}
	var card scorecard
	for _, world := range slices.Sorted(maps.Keys(worlds)) {
		s := newStore(b)
		recorded := readLines[recordedSeries](b, filepath.Join(folder, world+".jsonl"))
		for _, r := range recorded {
			for i := range r.Timestamps {
				r.Timestamps[i] /= 1000
			}
			s.add(labels.FromMap(r.Metric), r.Timestamps, func(i int) float64 { return r.Values[i] })
		}
		s.commit()
		for _, q := range worlds[world] {
			card.add(q.score(s, recorded), q.Set, "all")
		}
		s.db.Close()
	}
	b.Log(card.table("first lead", "three leads", "z-score", "findings", "quiet with findings"))
}

func readLines[T any](b *testing.B, path string) (all []T) {
	file, err := os.Open(path)
	if err != nil {
		b.Fatal(err)
	}
	defer file.Close()
	for decoder := json.NewDecoder(file); decoder.More(); {
		var one T
		if err := decoder.Decode(&one); err != nil {
			b.Fatal(path, err)
		}
		all = append(all, one)
	}
	return all
}

func (q labelledQuestion) score(s *store, recorded []recordedSeries) map[string]bool {
	r, err := s.find(Request{Query: q.Query, Start: time.Unix(q.Start, 0), End: time.Unix(q.End, 0)})
	if err != nil {
		s.Fatal(err)
	}
	if len(q.Cause) == 0 {
		if len(r.Findings) > 0 {
			s.Logf("false fault in %v: %s", q, describe(r))
		}
		return map[string]bool{"quiet with findings": len(r.Findings) > 0}
	}
	place := slices.IndexFunc(r.Leads, func(f *Finding) bool {
		all := map[string]string{"__name__": f.Metric, "job": f.Job}
		maps.Copy(all, f.Labels)
		maps.Copy(all, f.Implied)
		return q.isCause(all)
	})
	if place < 0 {
		s.Logf("missed %v, moved by %d and %d s: %s", q, r.Start-q.Start, r.End-q.End, describe(r))
	}
	return map[string]bool{
		"first lead": place == 0, "three leads": place >= 0, "z-score": q.zScoreFinds(s, recorded), "findings": len(r.Findings) > 0,
	}
}

func (q labelledQuestion) isCause(set map[string]string) bool {
	return slices.ContainsFunc(q.Cause, func(c map[string]string) bool { return carriesAll(labels.FromMap(set), c) })
}

// zScoreFinds ranks single series by the distance of their mean from the median before, in interquartile ranges.
func (q labelledQuestion) zScoreFinds(s *store, recorded []recordedSeries) bool {
	e, err := s.engine.Parse(q.Query)
	if err != nil {
		s.Fatal(err)
	}
	scores := map[int]float64{}
	for i, r := range recorded {
		after := func(t int64) int {
			at, _ := slices.BinarySearch(r.Timestamps, t+1)
			return at
		}
		start, end := after(q.Start), after(q.End)
		base := slices.Sorted(slices.Values(r.Values[max(0, start-max(baselineSteps, 4*(end-start))):start]))
		other := slices.ContainsFunc(selectors(e)[0].LabelMatchers, func(m *labels.Matcher) bool { return !m.Matches(r.Metric[m.Name]) })
		if other && len(base) >= fitMin && end > start {
			scores[i] = math.Abs(mean(r.Values[start:end])-interpolated(base, 0.5)) / robustSpread(base)
		}
	}
	ranked := slices.SortedFunc(maps.Keys(scores), func(a, b int) int { return cmp.Or(cmp.Compare(scores[b], scores[a]), a-b) })
	return slices.ContainsFunc(ranked[:min(3, len(ranked))], func(i int) bool { return q.isCause(recorded[i].Metric) })
}

// robustSpread has floors, because the quartiles of many series are equal.
func robustSpread(sorted []float64) float64 {
	level, variance := mean(sorted), 0.0
	for _, v := range sorted {
		variance += (v - level) * (v - level) / float64(len(sorted))
	}
	quartiles := interpolated(sorted, 0.75) - interpolated(sorted, 0.25)
	return max(quartiles/1.35, math.Sqrt(variance)/10, math.Abs(interpolated(sorted, 0.5))/1000, 1e-9)
}

// interpolated is a quantile below 1.
func interpolated(sorted []float64, q float64) float64 {
	whole, part := math.Modf(q * float64(len(sorted)-1))
	return sorted[int(whole)] + part*(sorted[int(whole)+1]-sorted[int(whole)])
}
