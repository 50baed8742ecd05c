package gaps

import (
	"time"

	"github.com/varve-db/varve/gap"
)

const (
	// fullAhead is how far the gap of a full disk reaches beyond a refusal. So its row changes only that often.
	fullAhead = 10 * time.Second
	// fullBack bounds the age of a scrape or a rule's result. Older samples have a sender, which learns of the refusal.
	fullBack = 10 * time.Minute
)

// Full notes that this node has just refused samples for lack of space. Oldest is their first millisecond.
// The gap counts from memory at once. Its row uses the disk reserve, and nothing waits for the row.
func (k *Keeper) Full(oldest int64) {
	now := k.o.Now()
	g := gap.Gap{
		Cause: gap.Full, Min: max(oldest, now.Add(-fullBack).UnixMilli()), Max: now.Add(fullAhead).UnixMilli(),
		Text: "a full disk has refused samples",
		Advice: "If the disk is still full, free space. Senders repeat their samples, and groups with catch_up their rounds. " +
			"The scrapes and the results of other rules of these times are lost. " +
			"The gap keeps alerts firing until their input is back. After that, run varve gaps forget.",
	}
	all := k.board.List().All()
	for i := range all {
		switch known := &all[i]; {
		case known.Cause != gap.Full || now.Sub(time.UnixMilli(known.Max)).Abs() > gap.ReopenWithin:
		case known.Min <= g.Min && now.UnixMilli() <= known.Max:
			return
		default: // It may be from before a restart, or from another node.
			g.Opened = known.Opened
		}
	}
	k.Lose(g)
}
