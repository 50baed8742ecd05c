package blame

import (
	"math"
	"time"
)

// Harm is what a culprit has done to others. Harms are few and fixed, so that they can label a metric.
type Harm string

// The harms for which a culprit is refused.
const (
	HarmWaits   Harm = "waits"
	HarmDisk    Harm = "disk"
	HarmNumbers Harm = "series_numbers"
)

var harmWords = map[Harm]struct{ reason, remedy string }{
	HarmWaits:   {"other writes had to wait for memory", "give the node more memory (storage.memory-limit)"},
	HarmDisk:    {"they have taken a third of the free disk space", "enlarge the disk"},
	HarmNumbers: {"they have used half of the 2^32 series numbers of a partition", "add shards"},
}

// Reason completes "its new series are refused because".
func (h Harm) Reason() string { return harmWords[h].reason }

// Remedy completes "to store them,".
func (h Harm) Remedy() string { return harmWords[h].remedy }

// waitedMax is how much of the last minute others may have waited for room.
const waitedMax = 10 * time.Second

// Node is the state of the node at a review.
type Node struct {
	Limit  int64         // of its memory in bytes; 0 blames nobody
	Short  bool          // the series lack memory
	Waited time.Duration // for room, of the last minute, by writes with a series of no suspect
	// Free measures the bytes above the disk's reserve. It returns 0 if the disk does not tell, or refuses all writes anyway.
	// It is called only while there is a suspect.
	Free func() int64
}

// amount is what some new series take.
type amount struct{ series, weight, diskBytes float64 }

func (a amount) plus(b amount) amount {
	return amount{a.series + b.series, a.weight + b.weight, a.diskBytes + b.diskBytes}
}

// account is one reading of what a suspect has done. No decision extends it into the future.
type account struct {
	stored           amount // since the account was opened
	minute, offered  amount // in the last whole minute and since then, stored or not
	freeBefore, free int64  // at the opening, and at the last review
}

// diskBytes returns the suspect's part of the measured growth. What exceeds its own series is the growth of others.
func (a account) diskBytes() int64 { return min(int64(a.stored.diskBytes), a.freeBefore-a.free) }

// growing reports whether the suspect's pace is enough to stand out in so much memory.
func (a account) growing(memory int64) bool {
	return max(a.minute.weight, a.offered.weight)*sampleAge.Minutes() >= notable(memory)
}

// harm returns what the suspect has done to others, or "".
func (a account) harm(n Node) Harm {
	switch {
	case a.free > 0 && a.diskBytes() > a.free/2:
		// The seal of these series needs as much space again.
		return HarmDisk
	case a.stored.series > math.MaxUint32/2:
		return HarmNumbers
	case n.Waited >= waitedMax && a.growing(n.Limit) && a.stored.weight > float64(n.Limit):
		// A first load makes others wait too, but ends before it outweighs the whole memory.
		return HarmWaits
	}
	return ""
}

// conspicuous reports whether operators should hear of a suspect before it does harm.
func (a account) conspicuous(n Node) bool {
	crowdsMemory := n.Short && a.stored.weight >= notable(n.Limit) || a.stored.weight > float64(n.Limit)/2
	crowdsDisk := a.free > 0 && a.diskBytes() > a.free/5
	return crowdsMemory && a.growing(n.Limit) || crowdsDisk
}
