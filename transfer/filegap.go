package transfer

import (
	"context"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/series"
)

// A file does not tell its times in advance.
//
//  1. A scan finds the times of each part, and the metrics. A pipe, or a file that the scan cannot read to its end,
//     may have any series at any earlier time.
//  2. A pipe that ends within its first request has the times and metrics of that request. The gap of a longer pipe
//     grows before each request with newer samples.
//  3. One path may have other samples each day. So a source is known by its name and its first request.
//  4. A pipe without history may never end. After gap.ShortImport it counts as a sender, or it would hold the rules.

// historyAge is the age at an import's start from which a sample is history.
const historyAge = time.Minute

// survey is what an import has learned of a file so far.
type survey struct {
	source  string // the name, and then also the hash of the first request
	begun   bool
	pipe    bool
	start   time.Time
	history bool // A request has had some.

	metrics map[string]bool // nil: too many, or unknown
}

// asFile returns nil for another source.
func asFile(from Source) *lineFile {
	if r, is := from.(*Relabelled); is {
		from = r.Source
	}
	file, _ := from.(*lineFile)
	return file
}

// scanFile returns the announcer of a file. Progress may be nil.
func scanFile(ctx context.Context, from Source, parts []Part, s *state, progress io.Writer) *announcer {
	now := time.Now()
	found := &survey{source: from.Name(), start: now, pipe: len(parts) == 1 && parts[0].once, metrics: map[string]bool{}}
	a := &announcer{file: found, whole: reach{gap.Earliest, now.UnixMilli()}, left: slices.Repeat([]reach{nowhere}, len(parts)+1)}
	for i, p := range parts {
		if s.isDone(p.id()) && found.begun {
			continue
		}
		if progress != nil && !p.once {
			fmt.Fprintf(progress, "\r\x1b[Kscanning part %d of %d for its times", i+1, len(parts))
		}
		times := nowhere
		scan := batchSink(func(b *series.Batch) error {
			times = times.hull(found.observe(b))
			found.addMetrics(b)
			return nil
		})
		if p.once || asFile(from).Read(ctx, p, scan) != nil { // The import meets the same error, and reports it.
			times = times.hull(a.whole)
			found.metrics = nil
		}
		a.whole = a.whole.hull(times)
		if !s.isDone(p.id()) {
			a.left[i] = times
		}
	}
	for i := range slices.Backward(parts) {
		a.left[i] = a.left[i].hull(a.left[i+1])
	}
	a.match = found.selector()
	return a
}

// cover has the gap of a file cover a request, and reports whether the gap has grown.
func (a *announcer) cover(b *series.Batch) (grown bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	full := len(b.Timestamps)+len(b.Exemplars) >= requestSamplesMax || b.MemoryBytes() > requestBytesMax
	if a.file.pipe && !a.file.begun && !full && time.Since(a.file.start) < gap.ShortImport { // Later, pacedPipe sends too.
		a.file.metrics = map[string]bool{}
		a.file.addMetrics(b)
		a.match = a.file.selector()
		a.left[a.part] = nowhere
	}
	before := a.restLocked()
	a.left[a.part] = a.left[a.part].hull(a.file.observe(b))
	a.whole = a.whole.hull(a.left[a.part])
	return a.restLocked() != before
}

// isSender takes step 4. S is nil for a source that is no file.
func (s *survey) isSender() bool {
	return s != nil && s.pipe && !s.history && time.Since(s.start) >= gap.ShortImport
}

// observe returns the times of a request. Files have no native histograms.
func (s *survey) observe(b *series.Batch) reach {
	if !s.begun {
		hash := xxh3.HashString(fmt.Sprint(b.Timestamps))
		for i := range b.Rows {
			hash = xxh3.HashSeed(b.Labels(i), hash)
		}
		s.source += fmt.Sprint(" ", hash)
	}
	s.begun = true
	times := nowhere
	for _, t := range b.Timestamps {
		times = times.with(t)
	}
	s.history = s.history || times.min < s.start.Add(-historyAge).UnixMilli()
	return times
}

func (s *survey) addMetrics(b *series.Batch) {
	for i := 0; i < len(b.Rows) && s.metrics != nil; i++ {
		if name := b.Labels(i).Get(series.MetricName); !s.metrics[string(name)] {
			s.metrics[string(name)] = true
		}
		if len(s.metrics) > gap.MatchBytesMax {
			s.metrics = nil
		}
	}
}

// selector returns one that matches the metrics, or nothing.
func (s *survey) selector() string {
	names := slices.Sorted(maps.Keys(s.metrics))
	for i, name := range names {
		names[i] = regexp.QuoteMeta(name)
	}
	m, err := labels.NewMatcher(labels.MatchRegexp, series.MetricName, strings.Join(names, "|"))
	if err != nil || len(names) == 0 {
		return ""
	}
	return selectorText([]*labels.Matcher{m})
}
