package catchup

import (
	"context"
	"slices"

	"github.com/varve-db/varve/forward"
	"github.com/varve-db/varve/query/api"
	"github.com/varve-db/varve/tsdb"
)

// A deletion does not reach a region that has ceased to share the tenant: that region may have a life of its own.
// So the deletion names it as a former holder, and no copy takes the deleted samples back from its store of that time.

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

// filters returns some deletions in the form that selects samples.
func (t *term) filters(counts func(*deletion) bool) (all []forward.Deletion) {
	for _, d := range t.deletionsWhere(counts) {
		wanted, _ := d.parse() // It was parsed before it was stored.
		all = append(all, forward.Deletion{Selectors: wanted.Selectors, Min: d.Min, Max: d.Max})
	}
	return all
}
