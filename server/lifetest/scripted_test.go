package lifetest

import "testing"

// TestFinerWidthIsAdded takes steps that seeds seldom take in a row. Of a day, g has only windows
// of 1h left, while other series keep their samples. Then windows of 5m are made of those.
func TestFinerWidthIsAdded(t *testing.T) {
	inBubble(t, 1, func(t *testing.T) {
		l := newLife(t, 1, map[string]int{})
		l.model = newModel(l.tenants, false)
		l.model.grace = day
		defer l.end()
		g := selectors[0]
		l.begin(func() settings {
			return settings{time: 400 * day, widths: only(3), policies: []policy{{match: g, resolution: raw, keep: 3 * day}}}
		})
		at := floor(l.now(), day) - day + 10*minute
		for _, s := range l.model.selected(l.tenants[0], everything) {
			l.write(s, []int64{at, at + minute})
		}
		l.model.age(l.now())
		l.downsample()
		l.stop(l.nodes...)
		sleep(6 * day)
		l.start()
		for range 10 { // one partition is rewritten each minute
			l.downsample()
		}
		finer := l.model.settings
		finer.widths |= only(1)
		l.change(l.nodes[0], finer, true)
		l.downsample()
		l.engine = newEngine(l.lookback)
		l.checkQuery(query{
			tenant: l.tenants[0], by: g, text: "count_over_time(g[5m])", start: at, end: at + 2*hour, step: 5 * minute,
			span: 5 * minute, suits: dividing(5 * minute), grows: true,
		})
		if l.seen["query: points named in a warning"] == 0 {
			t.Errorf("no point was read from the wider windows: %v", l.seen)
		}
	})
}
