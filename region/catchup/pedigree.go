package catchup

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/varve-db/varve/series"
)

// The kinds of facts.
const (
	factOwn     = "own"     // By had samples of these times that it sent to nobody.
	factMet     = "met"     // By had samples of these times at its first contact with From.
	factCopies  = "copies"  // By has begun to copy these times from From, maybe with a label.
	factMixed   = "mixed"   // The queue of From has brought By samples of these times, which are own times of either.
	factCopied  = "copied"  // By has copied these times from From.
	factRuns    = "runs"    // A rule group of some region had the Schedule at the start of these times.
	factTimed   = "timed"   // By has stored schedules in these times, and has run release 0.3.0 before.
	factUntimed = "untimed" // A shard of By may have stored no schedules for these times, or has lost them.
)

const (
	// labelsMax bounds the labels that the copies of a tenant have added.
	labelsMax = 32
	// mixedMax bounds the spans of a fact that writes bring about.
	mixedMax = 32
)

// fact says something about some sample times of a tenant.
type fact struct {
	Kind string `json:"kind"`
	By   string `json:"by"`
	From string `json:"from,omitempty"`
	// Name and Value are the label of a copy, which was last asked for at At.
	Name  string `json:"name,omitempty"`
	Value string `json:"value,omitempty"`
	At    int64  `json:"at,omitempty"`
	Spans []span `json:"spans"`

	Schedule Schedule `json:"schedule,omitzero"`
}

// pedigree says where a tenant's history comes from. It only grows, and regions pass it on, so a replaced
// region learns what it had. A value is never changed.
type pedigree []fact

// pedigreeRow stores a pedigree.
type pedigreeRow struct {
	Facts pedigree `json:"facts"`
	Kept  []span   `json:"kept,omitempty"`
}

// lineage has the pedigrees of a term.
type lineage struct {
	// learning is held while one changes, and merging from comparing a frame with the store until it is appended.
	learning, merging chan struct{}
	// failed is when an append of results last failed. It needs merging.
	failed    time.Time
	pedigrees map[string]pedigree // by tenant; term.mu guards it
	// kept has the own times that this very store has had, by tenant. term.mu guards it.
	kept map[string][]span
}

// with returns the union of two pedigrees.
func (p pedigree) with(more pedigree) pedigree {
	all := slices.Clone(p)
	for _, f := range more {
		i := slices.IndexFunc(all, func(o fact) bool {
			return o.Kind == f.Kind && o.By == f.By && o.From == f.From && o.Name == f.Name && o.Value == f.Value &&
				o.Schedule.Every == f.Schedule.Every && o.Schedule.Phase == f.Schedule.Phase
		})
		f.Spans = union(f.Spans)
		if i >= 0 {
			all[i].Spans = union(slices.Concat(all[i].Spans, f.Spans))
			all[i].At = max(all[i].At, f.At)
			all[i].Schedule.Metrics = sortedSet(all[i].Schedule.Metrics, f.Schedule.Metrics)
			if f.Kind == factMixed {
				all[i].Spans = coarse(all[i].Spans, mixedMax)
			}
		} else if len(f.Spans) > 0 {
			all = append(all, f)
		}
	}
	surplus := len(all) - len(all.withoutSchedules()) - schedulesMax
	return slices.DeleteFunc(all, func(f fact) bool {
		if f.Kind != factRuns {
			return false
		}
		surplus--
		return surplus >= 0
	})
}

// withoutSchedules leaves out what only a copy needs.
func (p pedigree) withoutSchedules() pedigree {
	return slices.DeleteFunc(slices.Clone(p), func(f fact) bool { return f.Kind == factRuns })
}

// times returns those of the facts of a kind that count.
func (p pedigree) times(kind string, counts func(fact) bool) (all []span) {
	for _, f := range p {
		if f.Kind == kind && counts(f) {
			all = append(all, f.Spans...)
		}
	}
	return union(all)
}

func (p pedigree) own(region string) []span {
	return p.times(factOwn, func(f fact) bool { return f.By == region })
}

// before returns the times that a region had before it first met a peer, in any of its stores.
func (p pedigree) before(region, peer string) span {
	return hull(append(p.own(region), p.times(factMet, func(f fact) bool { return f.By == region && f.From == peer })...)...)
}

// adopted returns the times in which a region may have the history of others without a label.
func (p pedigree) adopted(region, except string) (all []span) {
	for _, f := range p {
		if f.Kind == factCopies && f.By == region && f.From != except && f.Name == "" {
			all = append(all, f.Spans...)
		}
	}
	return all
}

// labelled returns the copies that have added a label in some times, the last one first.
func (p pedigree) labelled(times span) pedigree {
	all := slices.DeleteFunc(slices.Clone(p), func(f fact) bool { return f.Name == "" || len(within(f.Spans, times)) == 0 })
	slices.SortStableFunc(all, func(a, b fact) int { return cmp.Compare(b.At, a.At) })
	return all
}

func (t *term) pedigreeOf(tenant string) pedigree {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.history.pedigrees[tenant]
}

func (t *term) holder(tenant string) holder {
	t.mu.Lock()
	defer t.mu.Unlock()
	return holder{t.o.Link.Name(), t.history.kept[tenant]}
}

// learn stores the facts that are new.
func (t *term) learn(tenant string, facts ...fact) error {
	defer hold(t.history.learning)()
	before := t.pedigreeOf(tenant)
	all := before.with(facts)
	if reflect.DeepEqual(all, before) {
		return nil
	}
	if err := writeRow(t.o.Rows, rowKey(kindMark, "", tenant), pedigreeRow{all, t.holder(tenant).kept}); err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.history.pedigrees[tenant] = all
	return nil
}

// loadPedigrees follows the jobs. It adds what the last copies of release 0.3.0 tell.
func (t *term) loadPedigrees() error {
	names, err := rowNames(t.o.Rows, kindMark)
	for _, name := range names {
		if tenant, is := strings.CutPrefix(name, "\x00"); is {
			row, failure := readRow[pedigreeRow](t.o.Rows, rowKey(kindMark, name))
			if row == nil {
				return cmp.Or(failure, fmt.Errorf("the record of the copies of tenant %s is damaged", tenant))
			}
			t.history.pedigrees[tenant] = row.Facts
			t.history.kept[tenant] = row.Kept
		}
	}
	for _, j := range t.jobs {
		if j.Asked != nil && !j.Plan.Noted && j.After == 0 {
			times := []span{{j.Asked.Start, cmp.Or(j.Asked.End, j.Began.UnixMilli())}}
			t.history.pedigrees[j.Tenant] = t.history.pedigrees[j.Tenant].with(pedigree{j.copying(t.o.Link.Name(), times)})
		}
	}
	return errors.Join(err, t.noteContacts())
}

// noteContacts adds the facts that follow from the rows of readers. Own times are those that all first contacts have found.
func (t *term) noteContacts() error {
	defer hold(t.history.learning)()
	all, err := t.standings()
	if err != nil {
		return err
	}
	name := t.o.Link.Name()
	own := map[string][]span{}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, s := range all {
		for tenant, history := range s.reader.History {
			if _, seen := own[tenant]; !seen {
				own[tenant] = []span{always}
			}
			own[tenant] = within(own[tenant], history)
			met := pedigree{{Kind: factMet, By: name, From: s.peer, Spans: []span{history}}}
			if !s.reader.Traced {
				met = append(met, untraced(name, s.peer))
			}
			facts := t.history.pedigrees[tenant].with(met)
			t.history.pedigrees[tenant] = facts.with(t.upgradeFacts(facts))
		}
	}
	for tenant, times := range own {
		t.history.kept[tenant] = union(slices.Concat(t.history.kept[tenant], times))
		t.history.pedigrees[tenant] = t.history.pedigrees[tenant].with(pedigree{{Kind: factOwn, By: name, Spans: times}})
	}
	return nil
}

// untraced says that a region has run release 0.3.0, which does not note the times that a peer's queue brings.
func untraced(by, from string) fact {
	return fact{Kind: factMixed, By: by, From: from, Spans: []span{always}}
}

// KeepsHistory notes a batch of history that no queue sends, such as that of a takeover. It does not wait.
func (s *Service) KeepsHistory(tenant string, b *series.Batch) {
	s.observe(flow{tenant: tenant}, timesOf(b))
}

// Received notes a batch from a peer's queue, before it is stored. It waits only for a batch that reaches into a history.
func (s *Service) Received(peer, tenant string, b *series.Batch) error {
	times := timesOf(b)
	from := flow{peer, tenant}
	s.observe(from, times) // The own times may not be known yet.
	if t := s.term.Load(); t != nil {
		return t.noteMixed(from, []span{times})
	}
	return nil
}

func (t *term) noteMixed(from flow, times []span) error {
	self := t.o.Link.Name()
	facts := t.pedigreeOf(from.tenant)
	own := facts.times(factOwn, func(f fact) bool { return f.By == self || f.By == from.peer })
	known := facts.times(factMixed, func(f fact) bool { return f.By == self && f.From == from.peer })
	if times = minus(overlap(times, own), known); len(times) == 0 {
		return nil
	}
	return t.learn(from.tenant, fact{Kind: factMixed, By: self, From: from.peer, Spans: times})
}

// observations are the sample times that have come since the node's start. Times without a peer are history.
type observations struct {
	mu    sync.Mutex
	times map[flow][]span
}

func (s *Service) observe(from flow, times span) {
	s.seen.mu.Lock()
	defer s.seen.mu.Unlock()
	s.seen.times[from] = coarse(union(append(slices.Clip(s.seen.times[from]), times)), mixedMax)
}

// settleSeen stores what observe has noted.
func (t *term) settleSeen() (err error) {
	t.seen.mu.Lock()
	seen := maps.Clone(t.seen.times)
	t.seen.mu.Unlock()
	for from, times := range seen {
		if from.peer != "" {
			err = errors.Join(err, t.noteMixed(from, times))
			continue
		}
		times = []span{hull(times...)}
		t.mu.Lock()
		t.history.kept[from.tenant] = union(slices.Concat(t.history.kept[from.tenant], times))
		t.mu.Unlock()
		err = errors.Join(err, t.learn(from.tenant, fact{Kind: factOwn, By: t.o.Link.Name(), Spans: times}))
	}
	return err
}
