package blame

import (
	"math"
	"time"
)

// Harm is what a culprit does to others. Harms are few and fixed, so that they can label a metric.
type Harm string

// The harms for which a culprit is refused.
const (
	HarmWaits     Harm = "waits"
	HarmDisk      Harm = "disk"
	HarmRetention Harm = "retention_size"
	HarmNumbers   Harm = "series_numbers"
)

var harmWords = map[Harm]struct{ reason, remedy string }{
	HarmWaits:     {"other writes had to wait for memory", "give the node more memory (storage.memory-limit)"},
	HarmDisk:      {"they would fill the disk within a day", "enlarge the disk"},
	HarmRetention: {"they would make retention.size drop days early", "raise retention.size"},
	HarmNumbers:   {"they would use up the 2^32 series numbers of a partition", "add shards"},
}

// Reason completes "its new series are refused because".
func (h Harm) Reason() string { return harmWords[h].reason }

// Remedy completes "to store them,".
func (h Harm) Remedy() string { return harmWords[h].remedy }

const (
	// waitedMax is how much of the last minute writes may have waited for room.
	waitedMax = 10 * time.Second
	day       = 24 * time.Hour
	// A store at its retention.size drops days for any series. A culprit may take this fraction of it a day.
	retentionFraction = 10
)

// Node is the state of the node at a review.
type Node struct {
	Limit      int64         // of its memory in bytes; 0 blames nobody
	Weight     int64         // of all series in memory
	EndedEarly time.Time     // when an epoch last ended to make room
	Waited     time.Duration // by writes for room, of the last minute
	Width      time.Duration // of a partition
	// Space is called only while there is a suspect.
	Space func() Space
}

// Space is the room on disk, in bytes. The zero value bounds nothing.
type Space struct {
	Free      int64 // above the disk's reserve
	FreeKnown bool
	SizeMax   int64 // retention.size, or 0
	Size      int64 // of all partitions
}

// pace is what new series add in a second.
type pace struct{ series, weight, diskBytes float64 }

// harm returns what the pace does if it goes on for the time ahead.
func (p pace) harm(s Space, width, ahead time.Duration) Harm {
	bytes := int64(p.diskBytes * ahead.Seconds())
	switch {
	case s.FreeKnown && bytes > max(s.Free, 0):
		return HarmDisk
	case s.SizeMax > 0 && bytes > max(s.SizeMax-s.Size, s.SizeMax/retentionFraction):
		return HarmRetention
	case p.series*min(width, ahead).Seconds() > math.MaxUint32:
		return HarmNumbers
	}
	return ""
}
