package transfer

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"
)

// Report says what an import did.
type Report struct {
	Source, Target                 string
	Parts, Skipped                 int // read, and done by an import before
	Series                         int // distinct ones; see SeriesMore
	SeriesMore                     bool
	Samples, Histograms, Exemplars int  // that the server confirmed; one for each series and time
	SamplesMore                    bool `json:",omitempty"` // Samples and Histograms are lower bounds.
	Repeated                       int  `json:",omitempty"` // samples that the source had once more, with the same value
	Lost                           []Loss
	Requests, Retries              int
	Bytes                          int64 // sent
	Took                           time.Duration
	ReplicaLabel                   string `json:"-"` // that of the server's HA pairs, if imported series of a pair have it
	Stopped                        bool   `json:"-"` // by an error, so Lost is not all that is missing
}

// LostTotal returns how much was lost.
func (r Report) LostTotal() int {
	n := 0
	for _, l := range r.Lost {
		n += l.N
	}
	return n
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
	fmt.Fprintf(&s, "%s\n  series      %s%d\n  samples     %s%d\n", r.Source, more, r.Series, least, r.Samples)
	if r.Repeated > 0 {
		fmt.Fprintf(&s, "  repeated    %d, with the same series, time and value\n", r.Repeated)
	}
	fmt.Fprintf(&s, "  histograms  %d\n  exemplars   %d\n", r.Histograms, r.Exemplars)
	fmt.Fprintf(&s, "  parts       %d", r.Parts)
	if r.Skipped > 0 {
		fmt.Fprintf(&s, ", and %d that were done before", r.Skipped)
	}
	fmt.Fprintf(&s, "\n  requests    %d, %.1f MiB, %d sent again\n", r.Requests, float64(r.Bytes)/(1<<20), r.Retries)
	fmt.Fprintf(&s, "  took        %s, %.0f samples/s\n", r.Took.Round(time.Millisecond), float64(r.Samples+r.Histograms)/max(r.Took.Seconds(), 1e-3))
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
	series  map[uint64]struct{}
	refused bool // The server has refused something.
}

func newCounts(source, target string) *counts {
	return &counts{r: Report{Source: source, Target: target}, series: map[uint64]struct{}{}}
}

func (c *counts) report() Report {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := c.r
	r.Series, r.Lost = len(c.series), slices.Clone(c.r.Lost)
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
func (c *counts) wrote(q request, written [3]int, text string) {
	missing := q.samples + q.histograms + q.exemplars - written[0] - written[1] - written[2]
	for _, l := range losses(text, missing) {
		c.lose(l)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.r.Samples += written[0]
	c.r.Histograms += written[1]
	c.r.Exemplars += written[2]
	c.refused = c.refused || missing > 0
	if written == [3]int{} {
		return
	}
	for _, key := range q.series {
		if len(c.series) >= seriesMax {
			c.r.SeriesMore = true
			break
		}
		c.series[key] = struct{}{}
	}
}

// met takes the samples that met another one out of those that the server confirmed.
func (c *counts) met(m meetings) {
	const rule = "only the greatest value of a series and millisecond is kept: "
	c.lose(Loss{Reason: "conflicting_values", N: m.conflicts, Example: rule + m.example})
	c.mu.Lock()
	defer c.mu.Unlock()
	c.r.Samples = max(c.r.Samples-m.samples, 0)
	c.r.Histograms = max(c.r.Histograms-m.histograms, 0)
	c.r.Repeated = m.samples + m.histograms - m.conflicts
	c.r.SamplesMore = c.refused && m.samples+m.histograms > 0 // The server does not say which samples it has refused.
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
