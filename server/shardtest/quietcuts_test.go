package shardtest

import (
	"strings"
	"testing"
	"time"
)

//test:unraced
func TestRecordingsOfAShortCutAreAGapIfSamplesCameLate(t *testing.T) {
	write := func(f *fleet, seconds int) {
		for range seconds {
			time.Sleep(time.Second)
			f.write(1, "x 1\n")
		}
	}
	all := func(f *fleet) []int { return []int{1, 2, 3}[:len(f.nodes)-1] }
	cutThen := func(then func(eu, us *fleet)) func(w *globe, eu, us *fleet) {
		return func(w *globe, eu, us *fleet) {
			w.cut(eu, us, true)
			write(us, 30)
			then(eu, us)
			w.cut(eu, us, false)
		}
	}
	for name, c := range map[string]struct {
		gap, long bool
		step      func(w *globe, eu, us *fleet)
	}{
		"cut":          {true, false, cutThen(func(_, _ *fleet) {})},
		"cut and kill": {true, true, cutThen(func(eu, _ *fleet) { eu.kill(1); eu.start(1) })},
		"cut and peer": {true, true, cutThen(func(_, us *fleet) { us.restart(1) })},
		"peer restarts": {false, false, func(_ *globe, _, us *fleet) {
			us.stop(all(us)...)
			time.Sleep(30 * time.Second)
			us.start(all(us)...)
		}},
		"own restart": {false, false, func(_ *globe, eu, us *fleet) {
			eu.stop(all(eu)...)
			write(us, 30)
			eu.start(all(eu)...)
		}},
	} {
		for shape, shards := range regionShapes {
			t.Run(name+"/"+shape, func(t *testing.T) {
				onlyLong(t, c.long || shape != "single")
				l := rulesOf(t, "eu", `{name: g, interval: 1s, rules: [{record: r, expr: 'sum(count_over_time(x[10s]))'}]}`)
				l.shards = shards[0]
				withEUAndUS(t, l, layout{shards: shards[1]}, func(w *globe, eu, us *fleet) {
					write(us, 3)
					c.step(w, eu, us)
					eu.awaitReady(1)
					us.awaitReady(1)
					write(us, 15)
					for _, got := range []response{eu.get(1, gapsPath), eu.get(1, instant("r[1m]", time.Now()))} {
						if strings.Contains(got.body, "recorded values may be wrong") != c.gap {
							eu.t.Errorf("want a gap: %t; got %s", c.gap, got)
						}
					}
				})
			})
		}
	}
}
