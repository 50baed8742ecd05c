package gaps

import (
	"fmt"
	"time"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/tenant"
)

const (
	// noLeaderMin is the shortest time without a leader that becomes a gap. An election or a restart is over sooner.
	noLeaderMin = time.Minute
	// noLeaderBefore covers the scrapes that failed before the nodes noticed the loss of their leader.
	noLeaderBefore = 10 * time.Second
)

// NoLeader notes that this node's shard has had no leader from one time to another, and so has stored no scrapes.
// It ignores short times.
func (k *Keeper) NoLeader(from, to time.Time) {
	if to.Sub(from) < noLeaderMin {
		return
	}
	who := "the cluster"
	if d := k.o.Directory; d.SeveralShards() {
		who = fmt.Sprint("shard ", d.Shard())
	}
	k.Lose(gap.Gap{
		Tenant: tenant.Default, Cause: gap.NoLeader, Source: who, Opened: to.UTC().Truncate(time.Millisecond),
		Min: from.Add(-noLeaderBefore).UnixMilli(), Max: to.UnixMilli(),
		Text: who + " had no leader, and stored no scrapes",
		Advice: "The scrapes of these times are lost, and senders repeat their samples. " +
			"Import the samples if another server has scraped the same targets. Then run varve gaps forget.",
	})
}
