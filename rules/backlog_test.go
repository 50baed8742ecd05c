package rules

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/rules/rows"
	"github.com/varve-db/varve/rules/schedule"
)

func (g *Group) slot(now time.Time, interval time.Duration) time.Time {
	return schedule.Slot(spread(g.id), interval, now)
}

// wantLost expects the only gap to have some rounds of r from a time on.
func (n *node) wantLost(from time.Time, rounds int) {
	n.t.Helper()
	n.wantGaps("owed lost [r]")
	first := (&Group{id: rows.GroupID{Source: "0.yml", Name: "g"}}).slot(from.Add(time.Minute), time.Minute).UnixMilli()
	if g := n.gaps.List("")[0]; g.Min != first || g.Max != first+int64(rounds)*60_000-1 {
		n.t.Errorf("the gap is %s, want %d rounds from %s", g.Times(), rounds, gap.TimeText(first))
	}
}

func TestOwedRoundsThatFailAreLost(t *testing.T) {
	inRegion(t, []string{"{record: r, expr: absent(x)}"}, func(_ *testing.T, n *node) {
		dead, began := n.mortalShard(), time.Now()
		n.start()
		n.gaps.Publish(gap.Import, []gap.Gap{{Cause: gap.Import, State: gap.Filling, Max: gap.Open}})
		n.wait(10)
		dead.Store(true)
		n.gaps.Publish(gap.Import, nil)
		time.Sleep(2 * time.Second)
		n.wantLost(began, 10)
	})
}

// owedIn040 is a backlog as release 0.4.0 stores it.
const owedIn040 = `{"tenant":"0","cause":"owed","source":%q,"state":"filling","opened":"2000-01-01T00:00:00Z","min":%d,
	"max":9007199254740991,"names":[%q],"text":"recordings of the group g wait for Prometheus's history or an import",
	"advice":"The rules catch up by themselves."}`

// storeOwed stores that a recording owes the rounds since the last one before a time.
func (n *node) storeOwed(id rows.GroupID, name string, from time.Time) {
	var owed gap.Gap
	first := schedule.Slot(spread(id), time.Minute, from).UnixMilli()
	must(n.t, json.Unmarshal(fmt.Appendf(nil, owedIn040, id.Source+";"+id.Name, first, name), &owed))
	must(n.t, n.gaps.Keep(n.t.Context(), gap.Owed, []gap.Gap{owed}))
}

func TestTheBacklogAndTheDueRoundOfRelease040AreRead(t *testing.T) {
	inRegion(t, []string{"{record: owed, expr: vector(1)}, {record: r, expr: vector(1)}"}, func(t *testing.T, n *node) {
		id, stopped := rows.GroupID{Source: "0.yml", Name: "g"}, time.Now()
		due := schedule.Slot(spread(id), time.Minute, stopped.Add(time.Minute))
		var batch kv.Batch
		key := keyspace.AppendUint64(keyspace.AppendString([]byte{keyspace.Node}, "due"), xxhash.Sum64String("0\xff0.yml\xffg"))
		batch.Set(key, fmt.Append(nil, due.UnixMilli()))
		n.atStart = func() {
			must(t, n.disk.Apply(&batch, kv.Sync))
			n.storeOwed(id, "owed", stopped.Add(-2*time.Minute))
		}
		n.options.Shards.Several = func() bool { return true }
		n.restart(5)
		n.wait(1)
		n.wantSeries("count_over_time(owed[1h]) == 3 + 5 + 1", 1)
		n.wantLost(stopped, 5)
	})
}
