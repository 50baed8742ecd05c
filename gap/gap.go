package gap

import (
	"fmt"
	"hash/fnv"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/util/annotations"
	"github.com/prometheus/prometheus/util/strutil"
)

// Earliest and Open are the bounds of a range that has no start, and no end. JavaScript reads them exactly.
const Earliest, Open int64 = -(1<<53 - 1), 1<<53 - 1

const (
	// StallAfter is the time without progress after which a source calls a filling gap away.
	StallAfter = 2 * time.Minute
	// ReopenWithin is the time in which a gap that opens again keeps its first opening.
	ReopenWithin = 5 * time.Minute
)

// State says whether the samples of a gap will come.
type State string

// Filling and Away are pending.
const (
	Filling State = "filling" // Varve is copying the samples.
	Away    State = "away"    // Their source does not respond.
	Lost    State = "lost"    // They will not come.
)

// FoundByReads reports whether only a read can tell if it meets such a gap: another replica or link may
// serve it. The read then has a warning of its own.
func (c Cause) FoundByReads() bool { return c.Policy().FoundByReads }

// Gap is a range of sample time in which Varve may lack samples that it has acknowledged or was handed.
type Gap struct {
	ID     string `json:"id"`               // see Identified
	Tenant string `json:"tenant,omitempty"` // empty: all tenants
	Cause  Cause  `json:"cause"`
	// Source tells a tenant's gaps of one cause apart, such as by the name of a region.
	Source string    `json:"source,omitempty"`
	State  State     `json:"state"`
	Opened time.Time `json:"opened"`
	// Ended is when a lost gap last grew.
	Ended time.Time `json:"ended,omitzero"`
	// Min and Max are the first and the last millisecond.
	Min int64 `json:"min"`
	Max int64 `json:"max"`
	// WrittenAfter is the millisecond from which a restored store lacks writes, or 0. Such a write may be older than Min.
	WrittenAfter int64 `json:"writtenAfter,omitempty"`
	// Matchers, and the sorted metric Names, hold for all missing series. Empty ones hold for any series.
	Matchers Matchers `json:"matchers,omitempty"`
	Names    []string `json:"names,omitempty"`
	// Text ends the sentence "samples may be missing: ". Advice says in whole sentences what to do.
	Text   string `json:"text"`
	Advice string `json:"advice,omitempty"`
	// Quiet marks a pending gap that is too young for a warning. It holds alerts, and is an info of answers. No list shows it.
	// A gap of recordings is quiet until it is known whether samples were missing.
	Quiet bool `json:"quiet,omitempty"`
	// Latent marks a quiet gap of recordings whose input no cut concerns. No answer names it.
	Latent bool `json:"latent,omitempty"`
	// Presumed marks a pending gap that may prove empty within seconds. Answers name it, but recordings leave no gap of
	// their own. Its source covers their times if samples were missing.
	Presumed bool `json:"presumed,omitempty"`
	// Accepted marks a pending gap whose State is Lost by the operator's order.
	Accepted bool `json:"accepted,omitempty"`
	// Ordered marks a loss that the operator has ordered or can expect, so that no alert tells of it.
	Ordered bool  `json:"ordered,omitempty"`
	Marks   Marks `json:"-"`
}

// Marks are what only the stored row of a gap has. No answer shows them, and no other region gets them.
type Marks struct {
	// Spared may be nil. A row stores its text.
	Spared *Spared `json:"-"`
	// Input is the cause of the gap in which recordings ran.
	Input Cause `json:"input,omitempty"`
	// Content is Seen.Content of an import.
	Content string `json:"content,omitempty"`
	// Narrowed says that a peer has brought back the older samples of a lost store.
	Narrowed bool `json:"narrowed,omitempty"`
	// Moved says that a folder was copied after a recent clean stop. Most likely nothing is missing.
	Moved bool `json:"moved,omitempty"`
}

// Spared are the tenants that a gap of all tenants does not concern.
type Spared struct {
	Text string // Equal texts spare the same tenants.
	Has  func(tenant string) bool
}

// String returns the text, or nothing for nil.
func (s *Spared) String() string {
	if s == nil {
		return ""
	}
	return s.Text
}

// Pending reports whether the samples may still come.
func (g *Gap) Pending() bool { return g.State != Lost }

// Copied reports whether a takeover or a refill has yet to copy the samples.
func (g *Gap) Copied() bool { return g.Pending() && g.Cause.Policy().Copied }

// Key is the same for a tenant's gaps of one cause and source. At most one of them is pending.
func (g *Gap) Key() string { return digest(g.Tenant, g.Cause, g.Source) }

// Identified returns g with its ID. That of a pending gap outlasts restarts and changes of leader.
func (g *Gap) Identified() Gap {
	with := *g
	if with.ID = g.Key(); !g.Pending() && !g.Cause.FoundByReads() {
		with.ID = LostID(with.ID, g.Opened)
	}
	return with
}

// LostID returns the ID of a lost gap with a Key and an opening.
func LostID(key string, opened time.Time) string { return digest(key, opened.UnixMilli()) }

func digest(parts ...any) string {
	h := fnv.New64a()
	fmt.Fprintf(h, "%#v", parts)
	sum := h.Sum64()
	return fmt.Sprintf("%012x", (sum^sum>>32)&(1<<48-1))
}

// Of reports whether g concerns one of some tenants, whose names are divided by "|". No name means any tenant.
func (g *Gap) Of(tenants string) bool {
	for name := range strings.SplitSeq(tenants, "|") {
		if name == g.Tenant || g.Tenant == "" && !g.Spares(name) {
			return true
		}
	}
	return tenants == ""
}

// Spares reports whether a tenant had no samples where they were lost.
func (g *Gap) Spares(tenant string) bool { return g.Marks.Spared != nil && g.Marks.Spared.Has(tenant) }

// Allows reports whether a missing series may have a label.
func (g *Gap) Allows(name, value string) bool {
	if name == "__name__" && len(g.Names) > 0 {
		if _, listed := slices.BinarySearch(g.Names, value); !listed {
			return false
		}
	}
	return !slices.ContainsFunc(g.Matchers, func(m *labels.Matcher) bool { return m.Name == name && !m.Matches(value) })
}

// Times describes the range for a person.
func (g *Gap) Times() string {
	switch {
	case g.Min <= Earliest && g.Max >= Open:
		return "for all times"
	case g.Min <= Earliest:
		return "until " + TimeText(g.Max)
	case g.Max >= Open:
		return "since " + TimeText(g.Min)
	}
	return "from " + TimeText(g.Min) + " to " + TimeText(g.Max)
}

// TimeText returns a millisecond as commands read it.
func TimeText(at int64) string { return time.UnixMilli(at).UTC().Format(time.RFC3339) }

// Notice returns what an answer says of g: a warning, or an info if g is lost or quiet.
func (g *Gap) Notice() error {
	return notice{fmt.Sprintf("samples may be missing: %s (gap %s, %s)", g.Text, g.ID, g.Times()), !g.Pending() || g.Quiet}
}

type notice struct {
	text string
	info bool
}

func (n notice) Error() string { return n.text }

// Is makes Prometheus's annotations list the notice of such a gap among the infos.
func (n notice) Is(target error) bool { return n.info && target == annotations.PromQLInfo }

// Matchers are a selector in JSON.
type Matchers []*labels.Matcher

// MarshalText implements encoding.TextMarshaler.
func (ms Matchers) MarshalText() ([]byte, error) {
	texts := make([]string, len(ms))
	for i, m := range ms {
		texts[i] = m.String()
	}
	return []byte("{" + strings.Join(texts, ",") + "}"), nil
}

// repetition begins a counted repetition, with which a pattern of 1 KiB can compile to 35 MB.
var repetition = regexp.MustCompile(`\{\d`)

// UnmarshalText implements encoding.TextUnmarshaler. It drops a selector with a repetition, so the gap covers more.
func (ms *Matchers) UnmarshalText(text []byte) (err error) {
	*ms = nil
	var item parser.Item
	for lexer := parser.Lex(string(text)); item.Typ != parser.EOF && item.Typ != parser.ERROR; lexer.NextItem(&item) {
		if value, _ := strutil.Unquote(item.Val); repetition.MatchString(value) { // Only a string has a value.
			return nil
		}
	}
	*ms, err = parser.NewParser(parser.Options{}).ParseMetricSelector(string(text))
	return err
}
