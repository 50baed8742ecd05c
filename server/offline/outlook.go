package offline

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/retention"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/retain"
	"github.com/varve-db/varve/tenant"
	"github.com/varve-db/varve/tsdb"
	"github.com/varve-db/varve/tsdb/block"
)

// Outlook is what retention will do to a folder that was restored or reset.
type Outlook struct {
	// Retention are the settings that the folder was served with; nil: it has no record of them.
	Retention map[string]string `json:"retention,omitempty"`
	// Aged is what these settings give up by now.
	Aged *expiring `json:"aged,omitempty"`
	// AgedSeries is what each policy gives up by now, where policies select series.
	AgedSeries []agedSeries `json:"agedSeries,omitempty"`

	doubted bool // the clock is far ahead of the data
}

// agedSeries are the series that one policy gives up, also in partitions that stay.
type agedSeries struct {
	Policy     string `json:"policy"`
	Partitions int    `json:"partitions"`
	Samples    uint64 `json:"samples"`
}

// expiring is what a server with certain settings gives up of a folder.
type expiring struct {
	Partitions int       `json:"partitions"`
	Of         int       `json:"of"`
	Bytes      uint64    `json:"bytes"`
	End        time.Time `json:"end"` // of the newest of them
	// AtOnce of them go at the start. The others stay for a day, because the clock is in doubt
	// or the folder's settings keep them. Grace says that all do.
	AtOnce int  `json:"atOnce"`
	Grace  bool `json:"grace"`
}

func outlookOf(ctx context.Context, store kv.Store, now time.Time) (o Outlook, err error) {
	known, err := tenant.Open(ctx, store, tenant.Options{Max: -1, Now: func() time.Time { return now }})
	if err != nil {
		return o, err
	}
	found, err := tsdb.PartitionsIn(ctx, store)
	if err != nil {
		return o, err
	}
	doubt, err := tsdb.DoubtIn(store)
	if err != nil {
		return o, err
	}
	h, err := retain.Recall(ctx, store, retain.Policy(config.Defaults()), now)
	if err != nil {
		return o, err
	}
	parts := retain.Partitions(found, known)
	clocks := retention.ClocksAtStart(parts, retention.Doubt(doubt), now)
	if !h.Unknown {
		o.Retention = retain.Settings(h.Policy)
		o.Aged = expiringOf(parts, h.AtStart(h.Policy, parts, clocks, now), clocks, now)
	}
	o.doubted = !clocks.Settles.IsZero()
	o.AgedSeries, err = agedSeriesOf(ctx, store, h.Policy, known, now)
	return o, err
}

func agedSeriesOf(ctx context.Context, store kv.Reader, p retention.Policy, known *tenant.Registry, now time.Time) (all []agedSeries, err error) {
	if !slices.ContainsFunc(p.Rules, func(r retention.Rule) bool { return r.Selectors != nil }) {
		return nil, nil
	}
	use, err := tsdb.ExpiredIn(ctx, store, retain.Lifetimes(p, known), now)
	if block.IsDamage(err) { // varve check tells of it, and the restore is good for the rest
		return nil, nil
	}
	for i, u := range use {
		policy := "retention.time"
		if i < len(p.Rules) {
			policy = strings.Trim(p.Rules[i:i+1].String(), "[]")
		}
		if u.Samples > 0 {
			all = append(all, agedSeries{policy, u.Partitions, u.Samples})
		}
	}
	return all, err
}

// expiringOf returns what h's policy gives up of parts; nil: nothing.
func expiringOf(parts []retention.Partition, h retention.History, clocks retention.Reading, now time.Time) *expiring {
	old := retention.Expired(parts, h.Policy, now)
	if len(old) == 0 {
		return nil
	}
	e := &expiring{Partitions: len(old), Of: len(parts)}
	end := old[0].End
	for _, p := range old {
		e.Bytes += p.Bytes
		end = max(end, p.End)
	}
	e.End = time.UnixMilli(end).UTC()
	first := retention.Expired(parts, h.Policy, clocks.Believed)
	for _, f := range h.Formers {
		gone := retention.Expired(parts, f.Policy, clocks.Believed)
		first = slices.DeleteFunc(first, func(p retention.Partition) bool { return !slices.Contains(gone, p) })
	}
	e.AtOnce, e.Grace = len(first), len(first) == 0
	return e
}

// String writes the outlook for a person.
func (o Outlook) String() string {
	var s strings.Builder
	if o.Retention != nil {
		fmt.Fprintf(&s, "settings %s\n", terminal.Text(retain.OnLine(o.Retention)))
	}
	if e := o.Aged; e != nil {
		fmt.Fprintf(&s, "aged     %s: a server with\n         these settings drops %s; to keep them start it with longer ones\n", e.amount(), e.when())
	}
	for _, a := range o.AgedSeries {
		when := "at once"
		if o.doubted {
			when = "within a day of its start"
		}
		aged := readable.Plural(int64(a.Samples), "sample") + " or window"
		if a.Samples != 1 {
			aged += "s"
		}
		fmt.Fprintf(&s, "aged     %s in %s by %s: a server with\n         these settings removes them %s; to keep them start it with longer ones\n",
			aged, readable.Plural(a.Partitions, "partition"), terminal.Text(a.Policy), when)
	}
	return s.String()
}

func (e *expiring) amount() string {
	return fmt.Sprintf("%d of %s, %s, up to %s",
		e.Partitions, readable.Plural(e.Of, "partition"), terminal.Bytes(e.Bytes), e.End.Format(time.DateOnly))
}

func (e *expiring) when() string {
	switch e.AtOnce {
	case 0:
		return "them a day after its start"
	case e.Partitions:
		return "them at once"
	}
	return fmt.Sprintf("%d of them at once and the others a day after its start", e.AtOnce)
}
