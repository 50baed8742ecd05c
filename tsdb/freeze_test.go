package tsdb

import (
	"testing"
	"time"
)

// TestFreezeDue decides about epochs with the default limits.
func TestFreezeDue(t *testing.T) {
	const m, h = time.Minute, time.Hour
	o := Options{}.withDefaults()
	for _, c := range []struct {
		name         string
		age          time.Duration
		bytes        int64
		span, spread time.Duration
		want         bool
	}{
		{"live", 9 * m, 1 << 20, 10 * m, 9 * m, false},
		{"old", 10 * m, 1 << 20, 10 * m, 10 * m, true},
		{"large", m, 256 << 20, m, m, true},
		{"live with a stray sample", 9 * m, 1 << 20, 30 * 24 * h, 9 * m, false},
		{"an import has just begun", 4 * time.Second, 1 << 20, 6 * h, 6 * h, false},
		{"import", 5 * time.Second, 1 << 20, 6 * h, 2*h + 5*time.Second, true},
		{"import of less", 5 * time.Second, 1 << 20, 6 * h, 2 * h, false},
		{"catching up", 30 * time.Second, 1 << 20, 31 * m, 30*m + 30*time.Second, true},
		{"catching up, a little", 9 * m, 1 << 20, 38 * m, 38 * m, false},
		{"half the series catch up", 5 * m, 1 << 20, 6 * h, 3 * h, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			e := epochState{age: c.age, bytes: c.bytes, span: c.span, spread: func() time.Duration { return c.spread }}
			if got := e.due(o.EpochAgeMax, o.EpochBytesMax); got != c.want {
				t.Errorf("%v, want %v", got, c.want)
			}
		})
	}
}

func TestADenseImportIsFrozenEarly(t *testing.T) {
	const m = time.Minute
	for name, c := range map[string]struct {
		epochState
		want bool
	}{
		"dense":        {epochState{age: time.Second, bytes: 32 << 20, series: 3400, span: 20 * m}, true},
		"small":        {epochState{age: time.Second, bytes: 31 << 20, series: 340, span: 20 * m}, false},
		"short series": {epochState{age: time.Second, bytes: 64 << 20, series: 34_000, span: 20 * m}, false},
		"live":         {epochState{age: 9 * m, bytes: 64 << 20, series: 3400, span: 9 * m}, false},
		"many days":    {epochState{age: time.Second, bytes: 64 << 20, series: 3400, span: 100 * time.Hour}, false},
	} {
		c.spread = func() time.Duration { return c.span }
		if got := c.due(10*m, 1<<30); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}

// TestFreezeLooksSeldom expects that nobody walks the series while no epoch can be
// ahead of the clock.
func TestFreezeLooksSeldom(t *testing.T) {
	o := Options{}.withDefaults()
	for age := time.Duration(0); age < o.EpochAgeMax; age += time.Second {
		e := epochState{age: age, span: age + 20*time.Minute, spread: func() time.Duration {
			t.Fatal("the series were walked")
			return 0
		}}
		e.due(o.EpochAgeMax, o.EpochBytesMax)
	}
}

func TestFreezeHalfway(t *testing.T) {
	const m = time.Minute
	o := Options{}.withDefaults()
	for _, c := range []struct {
		age   time.Duration
		bytes int64
		want  bool
	}{
		{0, 0, false},
		{5*m - 1, 128<<20 - 1, false},
		{5 * m, 0, true},
		{0, 128 << 20, true},
	} {
		if got := (epochState{age: c.age, bytes: c.bytes}).halfway(o.EpochAgeMax, o.EpochBytesMax); got != c.want {
			t.Errorf("%s, %d bytes: %v, want %v", c.age, c.bytes, got, c.want)
		}
	}
}
