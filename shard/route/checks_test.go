package route

import (
	"fmt"
	"testing"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/ingest"
	"github.com/varve-db/varve/series"
)

func TestOnlyALeaderThatKnowsChecksRefusesDuplicates(t *testing.T) {
	f := newFleet(t, evenMap(1, 2, 2), 2, ingest.Options{})
	correct := func(check series.Check) int {
		b := numbered("m", 0, 20)
		b.Check = check
		for i := range b.Values {
			b.Values[i] = -1
		}
		outcome, err := f.nodes[0].Append(t.Context(), 0, b)
		f.must(err)
		return outcome.Samples
	}
	_, err := f.nodes[0].Append(t.Context(), 0, numbered("m", 0, 20))
	f.must(err)
	if unchecked, checked := correct(series.CheckNone), correct(series.CheckStored); unchecked != 20 || checked != 0 {
		t.Errorf("%d samples are confirmed without a check, and %d with one", unchecked, checked)
	}
	f.intercept = func(_ placement.Number, r call.Request) ([]byte, error) { // as release 0.9.0 does
		if form := r.Body[0] & 15; form > 3 {
			return nil, &call.Error{Text: fmt.Sprint("not a part of a write: it has the form ", form)}
		}
		return nil, nil
	}
	if confirmed := correct(series.CheckStored); confirmed == 0 || confirmed == 20 {
		t.Errorf("%d samples are confirmed, want those of the old shard", confirmed)
	}
}
