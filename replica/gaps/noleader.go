package gaps

import (
	"fmt"
	"time"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/tenant"
)

// A gap is a period in which Varve may lack samples. The Keeper maintains the list of gaps, which the user sees with
// the command varve gaps. This file adds a gap for a period in which the cluster had no leader, because only a leader
// stores scrapes. server/noleader.go calls it on the leader that follows.

const (
	// noLeaderMin is the shortest time without a leader that becomes a gap. An election or a restart is over sooner.
	noLeaderMin = time.Minute
	// noLeaderBefore moves the start of the gap back. Scrapes already failed before the nodes noticed that their leader
	// was gone.
	noLeaderBefore = 10 * time.Second
)

// NoLeader records a gap for a period in which this node's shard had no leader. A shard is a group of nodes that
// replicate the same series, and a small cluster is one shard. Periods shorter than noLeaderMin are ignored.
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

// mergeVacancies makes one gap of one outage. The first leader after it may hand over at once, and then both record it.
func mergeVacancies(all []gap.Gap) []gap.Merge { return gap.MergeOverlapping(all, gap.NoLeader) }
