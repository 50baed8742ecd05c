package gaps

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/gap"
)

// hears returns the status of the refusal of an import's progress, or 0.
func (n node) hears(tenant, format string, values ...any) int {
	var args fasthttp.Args
	args.Parse(fmt.Sprintf(format, values...))
	if _, refused := n.ServeImport(tenant, &args, nil); refused != nil {
		return refused.Status
	}
	return 0
}

func TestASilentImportIsLostUntilItsTimesArrive(t *testing.T) {
	withNodes(t, func(t *testing.T, leader, heir, further, _ node) {
		at := time.Now().UnixMilli() - 100
		tell := func(tenant, id, state string, from, to int64) {
			leader.hears(tenant, "id=%s&state=%s&min=%d&max=%d", id, state, at+from, at+to)
		}
		for range 3 {
			tell("a", "p-1", "running", 0, 50)
			time.Sleep(time.Minute)
		}
		further.Recorded("a", "r", time.Now(), &further.shows("import filling")[0])
		heir.shows("import filling, recording away")
		time.Sleep(gap.StallAfter)
		tell("b", "p-2", "done", 0, 50)
		tell("a", "q-1", "done", 0, 50)
		tell("a", "p-2", "done", 0, 9)
		tell("a", "p-3", "done", 21, 60)
		if g := further.shows("import lost, recording lost")[0]; g.Min != at+10 || g.Max != at+20 {
			t.Errorf("the rest is %+v", g)
		}
		tell("a", "p-4", "done", 10, 20)
		further.shows("recording lost")
	})
}

//test:unraced
func TestImportsAreCheckedAndBounded(t *testing.T) {
	withNodes(t, func(t *testing.T, leader, _, _, _ node) {
		for _, wrong := range []string{"id=p", "state=x", "min=x", "match={"} {
			if got := leader.hears("a", "%s&id=p-1&state=running&min=0&max=1", wrong); got != 400 {
				t.Errorf("%s: %d", wrong, got)
			}
		}
		for i := range importsMax + 1 {
			if got := leader.hears("a", "id=p-%d&state=running&min=0&max=%d", i, gap.Open); (got == 0) != (i < importsMax) {
				t.Errorf("import %d: %d", i, got)
			}
		}
		for _, g := range leader.List("a") {
			if _, refused := leader.Accept("a", g.ID); refused == nil || g.Max == gap.Open {
				t.Errorf("%+v, %v", g, refused)
			}
		}
	})
}

func TestAMirroredGapFollowsTheSamples(t *testing.T) {
	withNodes(t, func(t *testing.T, leader, heir, _, _ node) {
		at := time.Now().UnixMilli() - 100
		tell := func(store string, now, have int64, from ...int64) {
			told := Imports{Store: store, Time: now}
			for _, first := range from {
				told.Gaps = append(told.Gaps, gap.Gap{Tenant: "a", Cause: gap.Import, Source: "p-1", State: gap.Filling, Min: at + first, Max: at + 50})
			}
			if _, err := leader.Mirror(t.Context(), "us", told, map[string]int64{"a": have}); err != nil {
				t.Fatal(err)
			}
		}
		for _, step := range []struct{ now, have, from, want int64 }{{1, 0, 0, 0}, {2, 1, 20, 0}, {3, 2, 20, 20}} {
			tell("x", step.now, step.have, step.from)
			if g := heir.shows("import filling")[0]; g.Min != at+step.want {
				t.Errorf("%+v: %+v", step, g)
			}
		}
		tell("x", 4, 3)
		heir.shows("import filling")
		time.Sleep(gap.StallAfter + time.Minute)
		if _, refused := leader.Forget("a", heir.shows("import lost")[0].ID); refused == nil {
			t.Error("a mirrored gap is forgotten")
		}
		tell("x", 5, 4)
		heir.shows("")

		for _, part := range []func(){
			func() { tell("y", 7, 7) },
			func() { _ = leader.Disown(t.Context(), func(_, _ string) bool { return true }) },
		} {
			tell("x", 6, 5, 0)
			part()
			if _, refused := leader.Forget("a", heir.shows("import lost")[0].ID); refused != nil {
				t.Error(refused)
			}
		}
	})
}

func TestPeriodicImportsDoNotFillTheList(t *testing.T) {
	withNodes(t, func(t *testing.T, leader, _, _, _ node) {
		at := time.Now().UnixMilli() - 1000
		for i := range int64(2 * gap.ApartMax) {
			leader.hears("a", "id=p%d-1&state=failed&min=%d&max=%[2]d", i, at+i)
			g := gap.Gap{Tenant: "b", Cause: gap.Import, Source: fmt.Sprint("p-", i), State: gap.Filling, Min: at + i, Max: at + i}
			if _, err := leader.Mirror(t.Context(), "us", Imports{Time: i + 1, Gaps: []gap.Gap{g}}, nil); err != nil {
				t.Fatal(err)
			}
			leader.Recorded("c", "r", time.UnixMilli(at+i), &g)
			time.Sleep(time.Millisecond)
		}
		for _, tenant := range []string{"a", "b"} {
			if all := leader.List(tenant); len(all) != gap.ApartMax+1 || all[0].Min != at+gap.ApartMax || all[0].Max != at+2*gap.ApartMax-1 {
				t.Errorf("%d gaps, the newest is %+v", len(all), all[0])
			}
		}
		time.Sleep(stepEvery)
		if all := leader.List("c"); len(all) != gap.ApartMax || all[0].Max != at+2*gap.ApartMax-1 {
			t.Errorf("%d gaps of recordings, the newest is %+v", len(all), all[0])
		}
		for _, f := range leader.Findings(t.Context()) {
			if f.Tenant == "b" {
				t.Errorf("a young import is a finding: %+v", f)
			}
		}
	})
}

// sees is hears with a body, and expects no refusal.
func (n node) sees(tenant string, seen gap.Seen, format string, values ...any) {
	n.t.Helper()
	var args fasthttp.Args
	args.Parse(fmt.Sprintf(format, values...))
	body, _ := json.Marshal(seen)
	if _, refused := n.ServeImport(tenant, &args, body); refused != nil {
		n.t.Fatal(refused)
	}
}

func TestARunningImportCoversWhatItHasSeen(t *testing.T) {
	withNodes(t, func(t *testing.T, leader, _, further, _ node) {
		at := time.Now().UnixMilli() - 100
		expect := func(state, want string) {
			t.Helper()
			if g := further.shows("import " + state)[0]; fmt.Sprint(g.Min-at, g.Max-at, g.Names) != want {
				t.Errorf("got %+v, want %s", g, want)
			}
		}
		seen := gap.Seen{Min: at + 5, Max: at + 9, Names: []string{"y", "x"}}
		leader.sees("a", seen, "id=p-1&state=running&min=%d&max=%d", at, at+50)
		expect("filling", "5 9 [x y]")
		leader.sees("a", seen, "id=p-1&state=running&min=%d&max=%d", at+10, at+50)
		expect("filling", "9 9 [x y]")
		time.Sleep(gap.StallAfter)
		expect("lost", "10 50 [x y]")
	})
}

func TestTheWholeFileEndsTheGapOfACutOneWithAnotherName(t *testing.T) {
	withNodes(t, func(_ *testing.T, leader, _, _, _ node) {
		at := time.Now().UnixMilli() - 100
		tell := func(id, state, content string, last int64, names ...string) {
			leader.sees("a", gap.Seen{Min: at, Max: at + last, Names: names, Content: content}, "id=%s&state=%s&min=%d&max=%d", id, state, at, at+9)
		}
		tell("cut-1", "failed", "c", 9, "x", "y")
		tell("other-1", "done", "d", 20, "x", "y")
		tell("fewer-1", "done", "c", 20, "x")
		tell("shorter-1", "done", "c", 5, "x", "y")
		leader.shows("import lost")
		tell("whole-1", "done", "c", 20, "x", "y", "z")
		leader.shows("")
	})
}

//test:unraced
func TestTheSelectorsAndNamesOfImportsAreBounded(t *testing.T) {
	withNodes(t, func(t *testing.T, leader, _, _, _ node) {
		at := time.Now().UnixMilli()
		leader.hears("o'neil", `id=p-1&state=failed&min=0&max=%d&match={a=~"b.*",c=~"d|e\\.f",g="h.*"}`, at)
		g := leader.List("o'neil")[0]
		if text, _ := g.Matchers.MarshalText(); string(text) != `{c=~"d|e\\.f",g="h.*"}` || !strings.Contains(g.Advice, `--tenant='o'\''neil'`) {
			t.Errorf("%+v", g)
		}
		large := gap.Seen{Max: at, Names: []string{strings.Repeat("x", gap.NamesBytesMax*9/10)}}
		for i, tenant := range "aaabbc" {
			leader.sees(string(tenant), large, "id=p%d-1&state=failed&min=0&max=%d", i, at)
		}
		named := map[string]int{}
		for _, g := range leader.List("a|b|c") {
			named[g.Tenant] += len(g.Names)
		}
		if got := fmt.Sprint(named); got != "map[a:2 b:2 c:0]" {
			t.Errorf("the gaps with names: %s", got)
		}
	})
}

func TestOnlyRowsWithoutMarksAreReadByTheirText(t *testing.T) {
	const narrowed = "a store was restored or given up, and the other regions may not have had its last writes"
	for stored, want := range map[string]gap.Marks{
		`{"cause":"recording","text":"varve import is copying history"}`:        {Input: gap.Import},
		`{"cause":"recording","text":"region us lags"}`:                         {Input: gap.Cut},
		`{"cause":"recording","text":"varve import","marks":{"input":"shard"}}`: {Input: gap.Shard},
		`{"cause":"restore","text":"` + narrowed + `"}`:                         {Narrowed: true},
	} {
		var r row
		if err := json.Unmarshal([]byte(stored), &r); err != nil || r.Marks != want {
			t.Errorf("%s: %+v, %v", stored, r.Marks, err)
		}
	}
}
