package transfer

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/varve-db/varve/series"
)

// Report says what an import did.
type Report struct {
	Source, Target                 string
	Parts, Skipped                 int // read, and done by an import before
	Series                         int // distinct ones; see SeriesMore
	SeriesMore                     bool
	SeriesUnsure                   int  `json:",omitempty"` // further series, which the server may have refused whole
	Samples, Histograms, Exemplars int  // that the server confirmed; one for each series and time
	SamplesMore                    bool `json:",omitempty"` // Samples and Histograms are lower bounds.
	Repeated                       int  `json:",omitempty"` // samples that the source had once more, with the same value
	Lost                           []Loss
	Unchecked                      string `json:",omitempty"` // why Lost may lack conflicting values
	Requests, Retries              int
	Bytes                          int64 // sent
	Took                           time.Duration
	Paused                         time.Duration `json:",omitempty"` // of Took, for the server's disk space
	ReplicaLabel                   string        `json:"-"`          // that of the server's HA pairs, if imported series of a pair have it
	Stopped                        bool          `json:"-"`          // by an error, so Lost is not all that is missing
}

// LostTotal returns how much was lost.
func (r Report) LostTotal() int {
	n := 0
	for _, l := range r.Lost {
		n += l.N
	}
	return n
}

// Conflicts returns how much of LostTotal gave way to another value of its series and millisecond.
func (r Report) Conflicts() int {
	for _, l := range r.Lost {
		if l.Reason == reasonConflict {
			return l.N
		}
	}
	return 0
}

// WriteText writes the report for a reader.
func (r Report) WriteText(w io.Writer) error {
	var s strings.Builder
	more := ""
	if r.SeriesMore {
		more = "more than "
	}
	least := ""
	if r.SamplesMore {
		least = "at least "
	}
	fmt.Fprintf(&s, "%s\n  series      %s%d", r.Source, more, r.Series)
	if r.SeriesUnsure > 0 {
		fmt.Fprintf(&s, ", and up to %d more of which the server may have refused every sample", r.SeriesUnsure)
	}
	fmt.Fprintf(&s, "\n  samples     %s%d\n", least, r.Samples)
	if r.Repeated > 0 {
		fmt.Fprintf(&s, "  repeated    %d, with the same series, time and value\n", r.Repeated)
	}
	fmt.Fprintf(&s, "  histograms  %d\n  exemplars   %d\n", r.Histograms, r.Exemplars)
	fmt.Fprintf(&s, "  parts       %d", r.Parts)
	if r.Skipped > 0 {
		fmt.Fprintf(&s, ", and %d done before", r.Skipped)
	}
	fmt.Fprintf(&s, "\n  requests    %d, %.1f MiB, %d sent again\n", r.Requests, float64(r.Bytes)/(1<<20), r.Retries)
	fmt.Fprintf(&s, "  took        %s, %.0f samples/s\n", r.Took.Round(time.Millisecond), float64(r.Samples+r.Histograms)/max(r.Took.Seconds(), 1e-3))
	if r.Paused > 0 {
		fmt.Fprintf(&s, "  paused      %s of that time, for free space on the server's disk\n", r.Paused.Round(time.Millisecond))
	}
	if r.Unchecked != "" {
		fmt.Fprintf(&s, "  unchecked   %s\n", r.Unchecked)
	}
	if r.Stopped {
		s.WriteString("  stopped     by an error, so the import is incomplete\n")
	} else if len(r.Lost) == 0 {
		s.WriteString("  lost        nothing\n")
	}
	for _, l := range r.Lost {
		fmt.Fprintf(&s, "  lost        %d (%s): %s\n", l.N, l.Reason, l.Example)
		if l.When != "" {
			fmt.Fprintf(&s, "              %s\n", l.When)
		}
	}
	_, err := io.WriteString(w, s.String())
	return err
}

// seriesMax bounds the hashes by which series are told apart.
const seriesMax = 4 << 20

// counts is a report in the making.
type counts struct {
	mu      sync.Mutex
	r       Report
	series  map[uint64]bool // whether the server surely has the series
	unsure  int             // in series
	gone    int             // at most so many of those were refused whole
	refused bool            // The server has refused something.
	merges  merges

	confirmed hours // since the last takeHours
}

func newCounts(source, target string) *counts {
	return &counts{r: Report{Source: source, Target: target}, series: map[uint64]bool{}, confirmed: hours{}}
}

func (c *counts) report() Report {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := c.r
	r.SeriesUnsure = min(c.unsure, c.gone)
	r.Series, r.Lost = len(c.series)-r.SeriesUnsure, slices.Clone(c.r.Lost)
	return r
}

func (c *counts) skip() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.r.Skipped++
}

func (c *counts) finish() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.r.Parts++
}

func (c *counts) request(bytes int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.r.Requests++
	c.r.Bytes += int64(bytes)
}

func (c *counts) keepReplicaLabel(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.r.ReplicaLabel = cmp.Or(c.r.ReplicaLabel, name)
}

func (c *counts) retry() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.r.Retries++
}

// wrote counts what the server wrote of a request, and why not all of it.
func (c *counts) wrote(q request, written [3]int, a answered) {
	c.confirm(q.hours, written)
	missing := q.samples + q.histograms + q.exemplars - written[0] - written[1] - written[2]
	stored := written != [3]int{}
	for _, l := range a.losses(missing) {
		c.lose(l)
		if l.Reason == string(series.ReasonDuplicate) { // The server has a sample of that series and time.
			missing -= l.N
			stored = true
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.r.Samples += written[0]
	c.r.Histograms += written[1]
	c.r.Exemplars += written[2]
	c.refused = c.refused || missing > 0
	if stored {
		c.countSeries(q.series, missing)
	}
}

// countSeries counts the series of a request. The server says only how much is missing of it, so
// a series is sure if it has more than that. At worst, the smallest series are the missing ones.
func (c *counts) countSeries(rows []requestRow, missing int) {
	if missing > 0 {
		sizes := map[uint64]int{}
		for _, r := range rows {
			sizes[r.key] += r.n
		}
		rows = rows[:0]
		for key, n := range sizes {
			rows = append(rows, requestRow{key, n})
		}
		slices.SortFunc(rows, func(x, y requestRow) int { return cmp.Compare(x.n, y.n) })
	}
	left := missing
	for _, r := range rows {
		sure, known := c.series[r.key]
		if sure || r.n == 0 {
			continue
		}
		if !known && len(c.series) >= seriesMax {
			c.r.SeriesMore = true
			continue
		}
		if left -= r.n; left >= 0 {
			c.gone++
		}
		c.series[r.key] = r.n > missing
		if known && r.n > missing {
			c.unsure--
		} else if !known && r.n <= missing {
			c.unsure++
		}
	}
}

// The loss of a value to another one of its series and time.
const (
	reasonConflict = "conflicting_values"
	conflictRule   = "only the greatest value of a series and millisecond is kept: "
)

// met takes the samples that met another one out of those that the server confirmed.
func (c *counts) met(m meetings) {
	c.lose(Loss{Reason: reasonConflict, N: m.conflicts, Example: conflictRule + m.example})
	c.mu.Lock()
	defer c.mu.Unlock()
	// The server has refused those losers that came after their winner. They must count once.
	twice := c.takeDuplicatesLocked(m.contested)
	floats := min(twice, m.samples)
	c.r.Samples = max(c.r.Samples-m.samples+floats, 0)
	c.r.Histograms = max(c.r.Histograms-m.histograms+twice-floats, 0)
	c.r.Repeated = m.samples + m.histograms - m.conflicts
	c.r.SamplesMore = c.refused && m.samples+m.histograms > 0 // The server does not say which samples it has refused.
}

// takeDuplicatesLocked takes up to n of the server's refusals of duplicates out of the report, and returns how many.
func (c *counts) takeDuplicatesLocked(n int) int {
	i := slices.IndexFunc(c.r.Lost, func(l Loss) bool { return l.Reason == string(series.ReasonDuplicate) })
	if i < 0 {
		return 0
	}
	n = min(n, c.r.Lost[i].N)
	c.r.Lost[i].N -= n
	if c.r.Lost[i].N == 0 {
		c.r.Lost = slices.Delete(c.r.Lost, i, i+1)
	} else if n > 0 {
		c.refused = true // Some samples have lost to stored ones, and the server does not say which.
	}
	return n
}

func (c *counts) lose(l Loss) {
	if l.N <= 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range c.r.Lost {
		if c.r.Lost[i].Reason == l.Reason {
			c.r.Lost[i].N += l.N
			c.r.Lost[i].When = joinTimes(c.r.Lost[i].When, l.When)
			return
		}
	}
	const shown = 300
	if len(l.Example) > shown {
		l.Example = l.Example[:shown] + "..."
	}
	c.r.Lost = append(c.r.Lost, l)
}
