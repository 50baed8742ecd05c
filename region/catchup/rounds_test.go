package catchup

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/region"
)

func TestOneLostScheduleIsAGap(t *testing.T) {
	for _, c := range []struct {
		stored, frame string
		want          bool
	}{
		{`m 20=1`, `m 23=1`, true},
		{`m 23=1`, `m 20=1`, true},
		{`m 20=1`, `m 33=1`, false},
		{`m 20=1`, `m 20=1 23=1`, false},
		{`m 21=1`, `m 23=1`, false},
		{`m 20=1`, `m 23=stale`, false},
		{`m 23=stale`, `m 30=1`, false},
	} {
		m := mergerFromUS(nil, runsAt(0, 0))
		if merged(t, m, c.stored, c.frame); (m.found.doubled.metrics != nil) != c.want {
			t.Errorf("%+v: got %+v", c, m.found.doubled)
		}
	}
}

func TestOnlyResultsWaitForAnOpenRound(t *testing.T) {
	m := mergerFromUS(nil, runsAt(0, 0), runsAt(3, 0))
	m.open = openRounds{"m": {{Every: 10, Phase: 3, Open: 53}}}
	const want = `m 50=1 65=1 73=1 500=1; n 60=1`
	got := merged(t, m, `m 93=1`, `m 50=1 60=1 65=1 70=1 73=1 90=1 500=1; n 60=1`)
	if got != textOf(batchOf(t, want)) || m.found.postponed.times != (span{60, 70}) {
		t.Errorf("got %s and %+v, want %s", got, m.found.postponed, want)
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
		m := mergerFromUS(nil, tm.pedigreeOf("a")...)
		if merged(t, m, `plain 12=1 22=1`, `plain 15=1 25=1`); (m.found.doubled.metrics != nil) != want {
			t.Errorf("upgraded at %d: got %+v", upgraded, m.found.doubled)
		}
	}
}
