package tsdb

import (
	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/series"
)

// admitAfter leaves the row's samples from horizon on.
func admitAfter(batch *series.Batch, row *series.Row, horizon int64) {
	kept := row.Samples.Start
	for i := row.Samples.Start; i < row.Samples.End; i++ {
		if batch.Timestamps[i] >= horizon {
			batch.Timestamps[kept], batch.Values[kept] = batch.Timestamps[i], batch.Values[i]
			if len(batch.Starts) > 0 {
				batch.Starts[kept] = batch.Starts[i]
			}
			kept++
		}
	}
	row.Samples.End = kept
}

// renumbered has the references of this process by those of the log.
type renumbered []*[index.PageRefs]index.Ref

func (r *renumbered) set(logged, ref index.Ref) {
	page := int(logged / index.PageRefs)
	if page >= len(*r) {
		*r = append(*r, make(renumbered, page+1-len(*r))...)
	}
	if (*r)[page] == nil {
		(*r)[page] = new([index.PageRefs]index.Ref)
	}
	(*r)[page][logged%index.PageRefs] = ref
}

// get returns 0 if there is none.
func (r renumbered) get(logged index.Ref) index.Ref {
	if page := int(logged / index.PageRefs); page < len(r) && r[page] != nil {
		return r[page][logged%index.PageRefs]
	}
	return 0
}

// logged returns the log's references that are set, ascending.
func (r renumbered) logged() (all []index.Ref) {
	for number, page := range r {
		for i := 0; page != nil && i < len(page); i++ {
			if page[i] != 0 {
				all = append(all, index.Ref(number*index.PageRefs+i))
			}
		}
	}
	return all
}
