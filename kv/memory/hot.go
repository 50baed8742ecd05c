package memory

import (
	"cmp"
	"slices"
)

const (
	hotSampling     = 32 // one lookup in so many is counted, on average
	hotBuckets      = 256
	hotWindowMillis = 10_000
	hotKeyBytesMax  = 1024 // longer keys are shown by their beginning
)

// hotKeys estimates the most used keys from a sample of lookups. Each bucket keeps
// a majority vote of the keys that hash to it, with two places, so a sample costs
// constant time. A count is a lower bound: it starts when the key wins its place.
type hotKeys struct {
	skip    int    // lookups until the next sample
	state   uint64 // varies skip, so a periodic load is not sampled in step
	start   int64  // of the present window
	turned  bool   // a window precedes the present one
	buckets *[hotBuckets][2]hotKey
}

type hotKey struct {
	key                      []byte
	hash                     uint64
	votes, present, previous int32
}

// Hottest returns the keys used most in the last 10 to 20 seconds, hottest first.
func (db *DB) Hottest(now int64) []KeyStats {
	const samplesMin = 2
	h := &db.stats.hot
	h.turn(now)
	millis := now - h.start
	if h.turned {
		millis += hotWindowMillis
	}
	list := []KeyStats{}
	for i := range h.buckets {
		for _, k := range h.buckets[i] {
			if samples := k.present + k.previous; samples >= samplesMin {
				stats := db.describe(k.key)
				stats.PerSecond = float64(samples) * hotSampling * 1000 / float64(max(millis, 1000))
				list = append(list, stats)
			}
		}
	}
	slices.SortStableFunc(list, func(a, b KeyStats) int { return cmp.Compare(b.PerSecond, a.PerSecond) })
	return list[:min(len(list), rankedMax)]
}

func (h *hotKeys) sample(e *entry, now int64) {
	h.state = h.state*6364136223846793005 + 1442695040888963407
	h.skip = int(h.state >> 33 % (2*hotSampling - 1))
	h.turn(now)
	bucket := &h.buckets[e.hash%hotBuckets]
	weakest := &bucket[0]
	for i := range bucket {
		if k := &bucket[i]; k.hash == e.hash {
			k.votes++
			k.present++
			return
		} else if k.votes < weakest.votes {
			weakest = k
		}
	}
	if weakest.votes--; weakest.votes < 0 {
		key := append(weakest.key[:0], e.key[:min(len(e.key), hotKeyBytesMax)]...)
		*weakest = hotKey{key: key, hash: e.hash, votes: 1, present: 1}
	}
}

// turn starts a new window when the present one is over.
func (h *hotKeys) turn(now int64) {
	switch age := now - h.start; {
	case h.buckets == nil || age >= 2*hotWindowMillis:
		h.buckets, h.start, h.turned = new([hotBuckets][2]hotKey), now, false
	case age >= hotWindowMillis:
		h.start, h.turned = h.start+hotWindowMillis, true
		for i := range h.buckets {
			for j := range h.buckets[i] {
				k := &h.buckets[i][j]
				k.votes, k.previous, k.present = min(k.votes, k.present), k.present, 0
			}
		}
	}
}
