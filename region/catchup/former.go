package catchup

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/varve-db/varve/forward"
	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/query/api"
	"github.com/varve-db/varve/tsdb"
)

// A deletion does not reach a region that has ceased to share the tenant: that region may have a life of its own.
// So the deletion names it as a former holder, and no copy takes the deleted samples back from its store of that time.
// If that store returns, it lists each such deletion as a gap, so that its answers name what the others have deleted.

// missedMax bounds those gaps of a tenant. The oldest one stands for all earlier deletions too.
const missedMax = 16

// formerHolders returns the regions that have shared a tenant, but for some.
func (t *term) formerHolders(tenant string, present []string) (former []string, err error) {
	all, err := t.standings()
	for _, s := range all {
		if _, met := s.reader.History[tenant]; met && !slices.Contains(present, s.peer) {
			former = append(former, s.peer)
		}
	}
	return former, err
}

// deleteAlone deletes the samples of a tenant that no peer shares at present.
func (s *Service) deleteAlone(ctx context.Context, tenant string, wanted tsdb.Deletion) (api.Deleted, error) {
	t, err := s.leading(ctx)
	if err != nil {
		return api.Deleted{}, api.Unavailable(err)
	}
	d, err := t.newDeletion(tenant, wanted, nil)
	if err == nil && len(d.Former) > 0 {
		d.State = stateDone
		if err = t.checkRoom(tenant); err == nil {
			err = t.keep(d)
		}
	}
	if err != nil {
		return api.Deleted{}, err
	}
	return s.o.Samples.Delete(ctx, tenant, wanted)
}

// missedBy returns the deletions whose samples a peer may still have, if its store began empty at some time.
func (t *term) missedBy(peer, tenant string, born int64) []forward.Deletion {
	return t.filters(func(d *deletion) bool {
		return d.Tenant == tenant && slices.Contains(d.Former, peer) && born <= d.Asked.UnixMilli()
	})
}

// missedGaps returns the gaps that a former holder of some sorted tenants has to list.
func (t *term) missedGaps(peer string, tenants []string) (all []gap.Gap) {
	missed := t.deletionsWhere(func(d *deletion) bool {
		_, shared := slices.BinarySearch(tenants, d.Tenant)
		return shared && slices.Contains(d.Former, peer) && d.Min <= d.Max
	})
	slices.SortFunc(missed, func(a, b deletion) int { return cmp.Or(cmp.Compare(a.Tenant, b.Tenant), b.Asked.Compare(a.Asked)) })
	for _, d := range missed {
		g := d.gap(d.times())
		if n := len(all); n >= missedMax && all[n-missedMax].Tenant == d.Tenant {
			all[n-1].Widen(&g)
			all[n-1].Advice = "If the series shall go here too, repeat the deletions of that time. " + adviceForget
			continue
		}
		g.Source += fmt.Sprintf(" %x, missed", d.ID)
		g.Opened = d.Asked
		g.Ordered = true
		g.Text = fmt.Sprintf("answers may have series that region %s deleted while region %s did not share the tenant", d.asker(), peer)
		g.Advice = fmt.Sprintf("If the series shall go here too, repeat the deletion of %.500s for these times. %s",
			strings.Join(d.Selectors, ", "), adviceForget)
		all = append(all, g)
	}
	return all
}

// noteMissed stores the gaps of a peer's missedGaps once, unless this store is younger than their deletions.
func (t *term) noteMissed(peer string, missed []gap.Gap) error {
	if len(missed) == 0 {
		return nil
	}
	defer hold(t.writing)()
	key := rowKey(kindReader, peer)
	r, err := readRow[reader](t.o.Rows, key)
	if r == nil {
		return err
	}
	missed = slices.DeleteFunc(missed, func(g gap.Gap) bool { return g.Opened.UnixMilli() <= max(r.Missed[g.Tenant], t.born().At-1) })
	if err := t.lose(missed...); err != nil || len(missed) == 0 {
		return err
	}
	if r.Missed == nil {
		r.Missed = map[string]int64{}
	}
	for _, g := range missed {
		r.Missed[g.Tenant] = max(r.Missed[g.Tenant], g.Opened.UnixMilli())
	}
	return writeRow(t.o.Rows, key, r)
}

// filters returns some deletions in the form that selects samples.
func (t *term) filters(counts func(*deletion) bool) (all []forward.Deletion) {
	for _, d := range t.deletionsWhere(counts) {
		wanted, _ := d.parse() // It was parsed before it was stored.
		all = append(all, forward.Deletion{Selectors: wanted.Selectors, Min: d.Min, Max: d.Max})
	}
	return all
}
