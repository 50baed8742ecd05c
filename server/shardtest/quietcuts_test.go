package shardtest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/gap"
)

// lagRules record all of x, the part with the label of eu, a part that no lag reaches, and a result.
var lagRules = map[string]string{
	"r":   `sum(count_over_time(x[10s]))`,
	"own": `sum(count_over_time(x{region="eu"}[10s]))`,
	"old": `sum(count_over_time(x[10s] offset 1h))`,
	"via": `sum(r{region="eu"})`,
}

func lagGroup() string {
	group := "{name: g, interval: 1s, rules: ["
	for _, name := range []string{"old", "own", "r", "via"} {
		group += fmt.Sprintf("{record: %s, expr: '%s or vector(0)'},", name, lagRules[name])
	}
	return group + "]}"
}

// feed writes a sample of a series every 130 ms.
func (f *fleet) feed(series string, seconds time.Duration) {
	for end := time.Now().Add(seconds * time.Second); time.Now().Before(end); {
		time.Sleep(130 * time.Millisecond)
		f.write(1, fmt.Sprintf("%s 1 %d\n", series, time.Now().UnixMilli()+20)) // It is acknowledged by then.
	}
}

func (f *fleet) numbers() []int { return []int{1, 2, 3}[:len(f.nodes)-1] }

// checkRecorded compares each result since a time with the complete input. It returns the metrics that have a gap.
func (f *fleet) checkRecorded(since time.Time) (doubted string, rounds int) {
	var list struct{ Data struct{ Gaps []gap.Gap } }
	var stored struct {
		Data struct {
			Result []struct{ Values [][2]json.Number }
		}
	}
	_ = json.Unmarshal([]byte(f.get(1, gapsPath).body), &list)
	for _, name := range []string{"old", "own", "r", "via"} {
		answer := f.get(1, instant(fmt.Sprintf("%s[%dms]", name, time.Since(since).Milliseconds()), time.Now()))
		if err := json.Unmarshal([]byte(answer.body), &stored); err != nil || len(stored.Data.Result) != 1 {
			f.t.Fatal(answer, err)
		}
		if strings.Contains(answer.body, "recorded values may be wrong") {
			doubted += " " + name
		}
		rounds = len(stored.Data.Result[0].Values)
		for _, v := range stored.Data.Result[0].Values {
			seconds, _ := v[0].Float64()
			at := int64(seconds*1000 + .5)
			listed := slices.ContainsFunc(list.Data.Gaps, func(g gap.Gap) bool {
				return slices.Contains(g.Names, name) && g.Min <= at && at <= g.Max
			})
			right := f.get(1, instant(lagRules[name]+" or vector(0)", time.UnixMilli(at)))
			if !listed && !strings.Contains(right.body, fmt.Sprintf(",%q]", v[1])) {
				f.t.Fatalf("%s is %v without a gap, and its input gives %s", name, v, right)
			}
		}
	}
	return strings.TrimSpace(doubted), rounds
}

// lagCase is an event in regions whose rules run in eu.
type lagCase struct {
	doubted string
	long    bool
	skew    time.Duration // of us
	step    func(w *globe, eu, us *fleet)
}

func lagCases() map[string]lagCase {
	cut := func(series string, seconds time.Duration, then func(eu, us *fleet)) func(w *globe, eu, us *fleet) {
		return func(w *globe, eu, us *fleet) {
			w.cut(eu, us, true)
			us.feed(series, seconds)
			then(eu, us)
			w.cut(eu, us, false)
		}
	}
	nothing := func(_, _ *fleet) {}
	restart := func(_, us *fleet) {
		us.stop(us.numbers()...)
		time.Sleep(20 * time.Second)
		us.start(us.numbers()...)
	}
	return map[string]lagCase{
		"brief cut":     {step: cut("x", 2, nothing)},
		"short cut":     {doubted: "r via", step: cut("x", 8, nothing)},
		"peer ahead":    {doubted: "r via", long: true, skew: 40 * time.Second, step: cut("x", 8, nothing)},
		"peer behind":   {doubted: "r via", long: true, skew: -40 * time.Second, step: cut("x", 8, nothing)},
		"long cut":      {doubted: "r via", long: true, step: cut("x", 80, nothing)},
		"our label":     {doubted: "own r via", step: cut(`x{region="eu"}`, 8, nothing)},
		"killed":        {doubted: "old r via", long: true, step: cut("x", 8, func(eu, _ *fleet) { eu.kill(1); eu.start(1) })},
		"queue at stop": {doubted: "r via", step: cut("x", 1, restart)},
		"peer restarts": {step: func(_ *globe, eu, us *fleet) { restart(eu, us) }},
		"idle peer": {long: true, step: func(w *globe, eu, us *fleet) {
			time.Sleep(time.Second)
			cut("x", 0, func(_, _ *fleet) { time.Sleep(30 * time.Second) })(w, eu, us)
		}},
		"rolling restart": {long: true, step: func(_ *globe, _, us *fleet) {
			for _, i := range us.numbers() {
				us.restart(i)
				us.awaitReady(i)
				us.feed("x", 3)
			}
		}},
		"own restart": {step: func(_ *globe, eu, us *fleet) {
			eu.stop(eu.numbers()...)
			us.feed("x", 20)
			eu.start(eu.numbers()...)
		}},
	}
}

//test:unraced
func TestARecordingHasThePeersSamplesOrAGap(t *testing.T) {
	for name, c := range lagCases() {
		for shape, shards := range map[string][2][]int{"single": {}, "three": {{3}, {3}}, "shards": regionShapes["shards"]} {
			t.Run(name+"/"+shape, func(t *testing.T) {
				onlyLong(t, c.long || shape != "single")
				l := rulesOf(t, "eu", lagGroup())
				l.shards = shards[0]
				peer := layout{shards: shards[1], ahead: map[int]time.Duration{1: c.skew, 2: c.skew, 3: c.skew}}
				if name == "peer restarts" {
					peer.flags = []string{"--self-scrape.interval=10s"} // A stop ends these series.
				}
				withEUAndUS(t, l, peer, func(w *globe, eu, us *fleet) {
					began := time.Now()
					us.feed("x", 2)
					c.step(w, eu, us)
					eu.awaitReady(1)
					us.awaitReady(1)
					us.feed("x", 1)
					us.write(1, fmt.Sprintf("backlog 1 %d\n", began.UnixMilli())) // as senders do after an outage
					us.feed("x", 2)
					time.Sleep(10 * time.Second)
					due := int(time.Since(began) / time.Second)
					doubted, rounds := eu.checkRecorded(began)
					if doubted != c.doubted {
						eu.t.Errorf("gaps of %q, want %q: %s", doubted, c.doubted, eu.get(1, gapsPath))
					}
					if rounds < due-1 && name != "own restart" && name != "killed" {
						eu.t.Errorf("%d of %d rounds have run", rounds, due)
					}
				})
			})
		}
	}
}

//test:unraced
func TestAReadThatDeniesGapsHasWhatPeersHaveAcknowledged(t *testing.T) {
	for shape, shards := range regionShapes {
		t.Run(shape, func(t *testing.T) {
			onlyLong(t, shape != "single")
			withEUAndUS(t, layout{shards: shards[0]}, layout{shards: shards[1]}, func(w *globe, eu, us *fleet) {
				read := func(query string) response { return eu.get(len(eu.nodes)-1, instant(query, time.Now())+"&gaps=deny") }
				us.write(1, "x 7\n")
				if got := read("x"); !strings.Contains(got.body, `"7"`) {
					eu.t.Errorf("after a write: %s", got)
				}
				w.cut(eu, us, true)
				eu.contains("a read that awaits", eu.ask(1, http.MethodGet, instant("x", time.Now()), "", gap.Header, gap.Await),
					"200 ", "us has not delivered")
				for _, query := range []string{"x", `x{region="eu"} offset 1d`} {
					if got := read(query); got.code != http.StatusUnprocessableEntity {
						eu.t.Errorf("%s in a cut: %s", query, got)
					}
				}
			})
		})
	}
}

// contactCase is how eu and us come to share a tenant.
type contactCase struct {
	// eu and us are the regions of the tenant at first, and then is the line of us in the end.
	eu, us, then string
	cut          time.Duration // in seconds
	idle, long   bool
	doubted      string
}

func (c contactCase) run(w *globe) {
	eu, us := w.region("eu"), w.region("us")
	share := func(f *fleet, with, ofB string) {
		rest, _, _ := strings.Cut(f.layout.file, "\nregion:")
		f.layout.file = fmt.Sprintf("%s\nregion: {peers: '%s', tenants: {default: '%s', b: %s}}", rest, w.peers("eu", "us"), with, ofB)
		for _, i := range f.numbers() {
			f.must(f.server(i).Reload())
		}
	}
	feed := func(seconds time.Duration) {
		if c.idle {
			time.Sleep(seconds * time.Second)
		} else {
			us.feed("x", seconds)
		}
	}
	began := time.Now()
	w.cut(eu, us, c.cut > 0 && c.eu == c.us)
	share(eu, c.eu, "[eu, us]")
	share(us, c.us, "[eu, us]")
	if c.eu != c.us {
		time.Sleep(5 * time.Second)
		w.cut(eu, us, c.cut > 0)
		us.put("backlog", 0, orgIDHeader, "b") // In a cut, the queue stands still here.
		time.Sleep(time.Second)
	}
	feed(c.cut)
	if c.cut > 0 && (eu.get(1, instant("x", time.Now())+"&gaps=deny").code == http.StatusOK) != (c.us == "us") {
		w.t.Error("a read in the cut must fail, unless the peer has declined the tenant")
	}
	share(eu, "*", "[eu, us]")
	share(us, c.then, "'*'") // The new line of b holds the queue until eu has heard it.
	time.Sleep(min(c.cut, 1) * time.Second)
	w.cut(eu, us, false)
	feed(5)
	time.Sleep(10 * time.Second)
	due := int(time.Since(began) / time.Second)
	if doubted, rounds := eu.checkRecorded(began); doubted != c.doubted || rounds < due-1 {
		w.t.Errorf("%d of %d rounds, gaps of %q, want %q: %s", rounds, due, doubted, c.doubted, eu.get(1, gapsPath))
	}
}

//test:unraced
func TestARecordingBeforeTheRegionsAgree(t *testing.T) {
	for name, c := range map[string]contactCase{
		"first contact":     {eu: "*", us: "*", then: "*"},
		"late contact":      {eu: "*", us: "*", then: "*", cut: 8, doubted: "r via"},
		"very late contact": {eu: "*", us: "*", then: "*", cut: 80, doubted: "r via", long: true},
		"idle":              {eu: "*", us: "*", then: "*", cut: 8, idle: true},
		"declined at once":  {eu: "*", us: "*", then: "us", cut: 8, long: true},
		"never shared":      {eu: "*", us: "us", then: "us", cut: 8},
		"we share last":     {eu: "eu", us: "*", then: "*"},
		"peer shares last":  {eu: "*", us: "us", then: "*", long: true},
		"shared in a cut":   {eu: "*", us: "us", then: "*", cut: 8, doubted: "r via"},
	} {
		for shape, shards := range regionShapes {
			t.Run(name+"/"+shape, func(t *testing.T) {
				onlyLong(t, c.long || shape != "single")
				l := rulesOf(t, "eu", lagGroup())
				l.shards = shards[0]
				withRegions(t, atlas{reference: true, sites: []site{
					{name: "eu", peers: []string{}, layout: l},
					{name: "us", peers: []string{}, layout: layout{shards: shards[1], file: "rule_files: []"}},
				}}, c.run)
			})
		}
	}
}
