package control

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/placement"
)

// absent is the inquiry. Some node reaches each shard that is not away.
func (w *world) absent(_ context.Context, n placement.Number, _ string) error {
	if locked(w, func() bool { return w.shards[n] != nil && !w.shards[n].away }) {
		return fmt.Errorf("shard %d has a majority", n)
	}
	return nil
}

// Either node may reach a witness that the other does not.
func TestTheNodeOfACommandAndTheLeaderBothAsk(t *testing.T) {
	withWorld(t, 1, func(w *world) {
		w.set(func() { w.settings.DetourAfter = 0 })
		w.grow(2, placement.HistoryNone)
		w.set(func() { w.shards[3].away = true })
		lose := Command{Verb: Drain, Shard: 3, LoseData: true}
		for _, i := range []int{0, 1} {
			w.nodes[i].options.Inquiry.Absent = func(context.Context, placement.Number, string) error { return errAway }
			w.refused(lose, errAway.Error())
			w.nodes[i].options.Inquiry.Absent = w.absent
		}
		time.Sleep(time.Minute)
		w.says(3, "no majority, or cut off")
		if o := w.do(lose); !slices.ContainsFunc(o.Warnings, func(text string) bool { return strings.Contains(text, "must be stopped") }) {
			w.t.Errorf("the warnings are %q", o.Warnings)
		}
	})
}

func TestACutIsToldFromADeath(t *testing.T) {
	type heard = map[placement.Number]hearing
	const leader, nobody = hearsLeader, hearsNobody
	node := func(self bool, h heard) reply { return reply{call.Replica{Self: self}, &report{Leads: true, Hears: h}} }
	self := replies{node(true, heard{3: leader})}
	for name, c := range map[string]struct {
		found survey
		want  string
	}{
		"sound":            {survey{1: self, 2: {node(false, heard{3: leader})}, 3: {node(false, nil)}}, ""},
		"dead":             {survey{1: self, 2: {node(false, heard{3: nobody})}, 3: {{}}}, ""},
		"an older witness": {survey{1: self, 2: {node(false, nil)}, 3: {node(false, nil)}}, ""},
		"cut from here":    {survey{1: self, 2: {node(false, heard{3: leader})}, 3: {{}}}, "shard 1 cannot reach it, shard 2 can"},
		"cut from another": {survey{1: self, 2: {node(false, heard{3: nobody})}, 3: {node(false, nil)}}, "shard 2 cannot reach it, shard 1 can"},
		"just dead":        {survey{1: {self[0], node(false, heard{3: leader})}, 3: {{}}}, ""},
		"only followers respond": {
			survey{1: self, 2: {node(false, heard{3: leader})}, 3: {{}, {report: &report{}}}}, "this node cannot reach its leader, shard 2 can",
		},
	} {
		got := ""
		if r := c.found.reach(1, 3); r.certain(1) {
			got = r.String()
		}
		if got != c.want {
			t.Errorf("%s: the status says %q, want %q", name, got, c.want)
		}
	}
}
