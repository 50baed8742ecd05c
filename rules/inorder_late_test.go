package rules

import (
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/tsdb"
)

//test:unraced
func TestCatchUpNoticesInputOfAnyAge(t *testing.T) {
	newPod := func(c *counting, at time.Time) { c.store(at, 7, "m", "pod", "late") }
	for name, write := range map[string]func(c *counting, at time.Time){
		"a new series":            newPod,
		"between counted samples": func(c *counting, at time.Time) { c.store(at.Add(time.Second), 0, "m") },
		"another value":           func(c *counting, at time.Time) { c.store(at, 1000, "m") },
		"before a restart":        func(c *counting, at time.Time) { newPod(c, at); c.restart(0) },
		"before other names":      func(c *counting, at time.Time) { newPod(c, at); c.edit("name: g", "name: h", "step", "rise") },
		"after another selector":  func(c *counting, at time.Time) { c.edit("(m[", `(m{pod=""}[`); c.live(1); newPod(c, at) },
		"damaged checksums": func(c *counting, _ time.Time) {
			stored, err := c.env.readLedgers(0)
			must(c.t, err)
			var batch kv.Batch
			batch.Set(stored[0].Key, []byte("{"))
			must(c.t, c.disk.Apply(&batch, kv.Sync))
			c.restart(0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			whileCounting(t, func(t *testing.T, c *counting) {
				at := time.Now()
				c.live(80)
				write(c, at)
				c.live(2)
				found := c.gaps.Board().List().All()
				if len(found) != 1 || found[0].Min > at.UnixMilli() || !strings.Contains(found[0].Text, "input") {
					t.Fatalf("the gaps are %+v", found)
				}
				c.restart(0)
				c.live(7)
				if again := c.gaps.Board().List().All(); len(again) != 1 || again[0].Max != found[0].Max {
					t.Errorf("the same input is reported again: %+v", again)
				}
			})
		})
	}
}

func TestCatchUpIgnoresLateSamplesThatChangeNoRound(t *testing.T) {
	whileCounting(t, func(_ *testing.T, c *counting) {
		at, count := time.Now(), c.count+1
		c.live(80)
		c.store(at, 1, "unrelated")
		c.store(at, count, "m")
		c.store(at.Add(-time.Hour), 0, "m", "before", "the first round")
		c.live(2)
		c.restart(0)
		c.live(2)
		c.wantShort(0)
	})
}

func TestCatchUpWarnsOfADeletionThatHidesLateInput(t *testing.T) {
	whileCounting(t, func(t *testing.T, c *counting) {
		at := time.Now()
		c.live(40)
		if warnings := c.groups()[0].Rules[0].Warnings; len(warnings) > 0 {
			t.Fatalf("before the deletion: %q", warnings)
		}
		input := [][]*labels.Matcher{{labels.MustNewMatcher(labels.MatchEqual, "__name__", "m")}}
		_, err := c.DB.Delete(t.Context(), tsdb.Deletion{Selectors: input, Max: at.Add(20 * time.Minute).UnixMilli()})
		must(t, err)
		c.store(at, 7, "m", "pod", "late")
		c.live(3)
		if warnings := c.groups()[0].Rules[0].Warnings; len(warnings) != 1 || !strings.Contains(warnings[0], "was deleted") {
			t.Errorf("the rule warns of %q", warnings)
		}
	})
}
