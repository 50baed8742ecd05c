package catchup

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/region"
	"github.com/varve-db/varve/series"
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

func TestWithoutSchedulesAnyMixedSeriesIsAGap(t *testing.T) {
	lost := func(by string) fact { return fact{Kind: factUntimed, By: by, Spans: []span{{-timeMax, 50}}} }
	for _, c := range []struct {
		stored, frame string
		want          bool
	}{
		{`plain 21=1`, `plain 23=1`, true},
		{`plain 12=1 22=1 32=1`, `plain 15=1 45=1`, true},
		{`plain 21=1`, `plain 21=1 23=1`, false},
		{`plain 21=1 23=1`, `plain 23=1`, false},
		{`plain 61=1`, `plain 63=1`, false},
		{`m 20=1`, `m 23=1 33=1`, false},
	} {
		m := mergerFromUS(nil, lost("eu"), lost("us"), runsAt(0, 0), runsAt(3, 0))
		if merged(t, m, c.stored, c.frame); (m.found.doubled.metrics != nil) != c.want {
			t.Errorf("%+v: got %+v", c, m.found.doubled)
		}
	}
}

func TestASeriesThatSpansFramesIsComparedInPieces(t *testing.T) {
	frames, err := framesOf(t, someSeries(50_001), asItIs)
	if err != nil || len(frames) != 2 {
		t.Fatal(len(frames), err)
	}
	var m merger
	var pieces []span
	for _, frame := range frames {
		var b series.Batch
		if err := unpack(&b, frame); err != nil {
			t.Fatal(err)
		}
		rows := make([]*arriving, len(b.Rows))
		rows[0] = &arriving{labels: labels.FromStrings("__name__", "floats"), times: b.Timestamps, whole: always}
		m.boundRows(&b, rows)
		pieces = append(pieces, rows[0].whole)
	}
	if pieces[0].Max+1 != pieces[1].Min || hull(pieces...) != always {
		t.Errorf("got %v", pieces)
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

func TestResultsWaitForALeaderOfAnOlderRelease(t *testing.T) {
	m := mergerFromUS(nil, runsAt(0, 0))
	m.open = openRounds{}
	m.open.addShard(&Reply{Names: []string{"m"}})
	got := merged(t, m, `n 10=1`, `m 20=1 25=1 90=1; n 20=1`)
	if got != textOf(batchOf(t, `m 25=1; n 20=1`)) || m.found.postponed.times != (span{20, 90}) {
		t.Errorf("got %s and %+v", got, m.found.postponed)
	}
}

func TestAnOffsetThatRisesDuringAFetchIsAGap(t *testing.T) {
	m := mergerFromUS(nil, runsAt(0, 0))
	m.open = openRounds{"m": {{Every: 10, Phase: 3, Open: 53}}}
	merged(t, m, `n 10=1`, `m 30=1 40=1 50=1 60=1`)
	for open, want := range map[int64]span{33: {33, 50}, 51: {}, 63: {}} {
		later := openRounds{"m": {{Open: open}}, "n": {{Open: 1}}}
		if got := later.overtaken(m.open, m.found.results); got.times != want {
			t.Errorf("open from %d: got %+v", open, got)
		}
	}
}

func TestAFailedCheckAfterAFetchIsAGap(t *testing.T) {
	copied := extent{span{30, 50}, []string{"m"}}
	if got := openRounds(nil).overtaken(openRounds{}, copied); got.times != copied.times {
		t.Errorf("got %+v", got)
	}
}

func TestAJobWarnsOfTimesWithUnknownSchedules(t *testing.T) {
	facts := pedigree{{Kind: factTimed, By: "eu", Spans: []span{{50, timeMax}}}}
	var j job
	j.count(span{50, 90}, fetched{})
	if got := j.untimedWarning(facts); got != "" {
		t.Errorf("after the upgrade: %s", got)
	}
	j.count(span{10, 49}, fetched{})
	for bare, want := range map[bool]span{false: {10, 49}, true: {10, 90}} {
		j.Plan.Bare = bare
		if got := j.untimedWarning(facts); !strings.Contains(got, want.String()) {
			t.Errorf("got %q, want %s", got, want)
		}
	}
}

func TestACancelledJobWarnsOfWhatItMayHaveStored(t *testing.T) {
	facts := pedigree{{Kind: factTimed, By: "eu", Spans: []span{{50, timeMax}}}}
	for why, warns := range map[string]bool{"": true, "the histories clash": false} {
		j := job{Spans: []span{{10, 90}}}
		j.refuse(why)
		if got := j.untimedWarning(facts); (got != "") != warns {
			t.Errorf("reason %q: got %q", why, got)
		}
	}
}

func TestSparedSamplesWithUnknownSchedulesAreAGap(t *testing.T) {
	facts := pedigree{{Kind: factTimed, By: "eu", Spans: []span{{50, timeMax}}}}
	var j job
	for _, harmless := range []extent{{}, {span{50, 90}, []string{"m"}}} {
		if got := j.untimedGaps(facts, fetched{stored: harmless}); got != nil {
			t.Errorf("%+v: got %+v", harmless, got)
		}
	}
	got := j.untimedGaps(facts, fetched{stored: extent{span{10, 90}, []string{"m"}}})
	if len(got) != 1 || got[0].Min != 10 || got[0].Max != 49 || len(got[0].Names) != 1 {
		t.Errorf("got %+v", got)
	}
}

func TestSchedulesAreUnknownUntilTheLastNodeIsUpgraded(t *testing.T) {
	now := time.UnixMilli(0)
	link := region.New(region.Options{Name: "eu", Store: memkv.New(memkv.Options{})})
	tm := (&Service{o: Options{Link: link, Now: func() time.Time { return now }}}).newTerm(t.Context())
	if got := tm.upgradeFacts(nil, false); got != nil {
		t.Errorf("a region that has never run release 0.3.0 notes %+v", got)
	}
	facts := pedigree{untraced("eu", "us")}
	for hour, upgraded := range []bool{false, false, true, false, true} { // The version of a new node is unknown at first.
		now = now.Add(time.Hour)
		facts = facts.with(tm.upgradeFacts(facts, upgraded))
		if unknown, _ := facts.untimed(); covers(unknown, now.UnixMilli()-1) != (hour <= 2) {
			t.Errorf("hour %d: got %v", hour, unknown)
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
