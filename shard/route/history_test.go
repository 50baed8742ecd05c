package route

import (
	"slices"
	"testing"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/ingest"
	"github.com/varve-db/varve/ingest/remotewrite"
	"github.com/varve-db/varve/series"
)

func TestHistoryKeepsItsFlagOnTheWayToAShard(t *testing.T) {
	m := evenMap(1, 2, 2)
	f := newFleet(t, m, 2, ingest.Options{})
	var got []series.Source
	f.intercept = func(_ placement.Number, r call.Request) ([]byte, error) {
		got = append(got, series.Source(r.Body[0]>>sourceShift))
		return nil, nil
	}
	b := numbered("decoded", 0, 20)
	b.Source = series.History
	_, err := f.nodes[0].Append(t.Context(), 0, b)
	f.must(err)
	body := remotewrite.AppendV1(nil, numbered("cut", 0, 20))
	_, _, err = f.nodes[0].Forward(t.Context(), Request{Version: 1, Body: body, Now: testNow, Source: series.History})
	f.must(err)
	if stored := f.stored(m); !slices.Equal(got, []series.Source{series.History, series.History}) || len(stored) != 40 {
		t.Errorf("the parts had the sources %v, and %d samples are stored", got, len(stored))
	}
}

func TestAWriteInSecondsIsLeftToTheDoor(t *testing.T) {
	f := newFleet(t, evenMap(1, 2, 2), 2, ingest.Options{})
	b := numbered("m", 0, 20)
	b.Timestamps[3] = testNow.Unix()
	if _, took, err := f.nodes[0].Forward(t.Context(), Request{Version: 1, Body: remotewrite.AppendV1(nil, b), Now: testNow}); took || err != nil {
		t.Errorf("took %v, %v", took, err)
	}
}
