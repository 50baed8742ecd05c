package catchup

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/region"
)

func TestOnlyResultsWaitForAnOpenRound(t *testing.T) {
	m := mergerFromUS(nil, runsAt(0, 0), runsAt(3, 0))
	m.open = openRounds{"m": {{Every: 10, Phase: 3, Open: 53}}}
	const want = `m 50=1 65=1 73=1 500=1; n 60=1`
	got := merged(t, m, `m 93=1`, `m 50=1 60=1 65=1 70=1 73=1 90=1 500=1; n 60=1`)
	if got != textOf(batchOf(t, want)) || m.found.postponed.times != (span{60, 70}) {
		t.Errorf("got %s and %+v, want %s", got, m.found.postponed, want)
	}
}

func TestACopyLeavesOwedRoundsToTheirGroup(t *testing.T) {
	for _, owed := range []bool{false, true} {
		m := mergerFromUS(nil, runsAt(0, 0))
		m.open = openRounds{"m": {{Every: 10, Open: 60, CatchUp: true, Owed: owed}}}
		got := merged(t, m, `m 10=1`, `m 50=1 60=1 70=1`)
		if again := m.found.postponed.times == (span{60, 70}); got != textOf(batchOf(t, `m 50=1`)) || again == owed {
			t.Errorf("owed is %t: got %s and %+v", owed, got, m.found.postponed)
		}
	}
}

func TestResultsOfAnyNameFromBeforeTheUpgradeAreAGap(t *testing.T) {
	rows := memkv.New(memkv.Options{})
	if err := writeRow(rows, rowKey(kindReader, "us"), json.RawMessage(`{"echo":90,"history":{"a":{"min":1,"max":5}}}`)); err != nil {
		t.Fatal(err)
	}
	link := region.New(region.Options{Name: "eu", Store: rows})
	for upgraded, want := range map[int64]bool{5: false, 50: true} {
		tm := (&Service{o: Options{Link: link, Rows: rows, Now: func() time.Time { return time.UnixMilli(upgraded) }}}).newTerm(t.Context())
		if err := tm.load(); err != nil {
			t.Fatal(err)
		}
		m := newMerger(tm.pedigreeOf("a"), holder{}, holder{}, span{10, 100}, nil)
		if merged(t, m, `plain 12=1 22=1`, `plain 15=1 25=1`); (m.found.repeats.metrics != nil) != want {
			t.Errorf("upgraded at %d: got %+v", upgraded, m.found.repeats)
		}
	}
}

func TestAHoleBetweenTwoSchedulesIsAGap(t *testing.T) {
	for _, c := range []struct {
		stored, frame string
		want          span
	}{
		{`m 13=1`, `m 20=1 30=1`, span{14, 29}},
		{`m 43=1`, `m 20=1 30=1`, span{31, 42}},
		{`m 30=1 43=1`, `m 40=1`, span{31, 42}},
		{`m 13=1 23=1`, `m 10=1 20=1`, span{}},
		{`m 10=1 40=1`, `m 20=1 30=1`, span{}},
		{`m 13=1`, `m 50=1`, span{}},
	} {
		m := mergerFromUS(nil, runsAt(0, 0), runsAt(3, 0))
		if merged(t, m, c.stored, c.frame); m.found.seams.times != c.want {
			t.Errorf("%+v: got %+v", c, m.found.seams)
		}
	}
}

func TestASecondFetchCountsOnlyWhatIsNew(t *testing.T) {
	var j job
	j.count(span{10, 50}, fetched{samples: 2, refused: 1})
	m := mergerFromUS(nil, runsAt(0, 0))
	m.counted = j.Plan.Counted
	got := merged(t, m, `n 20=1 30=h1`, `m 20=1; n 20=1 30=h1`)
	j.count(span{20, 30}, fetched{samples: 1, refused: 1})
	if got != textOf(batchOf(t, `m 20=1`)) || j.Samples != 3 || j.Refused != 1 {
		t.Errorf("got %s and %+v", got, j)
	}
}
