package retention

import (
	"math"
	"testing"
	"time"
)

func TestTheOutlookJudgesOnlyCompactedBytes(t *testing.T) {
	const none, width = math.MinInt64, int64(dayMs)
	sized := func(bytes uint64) History { return History{Policy: Policy{BytesMax: bytes, Grace: time.Hour}} }
	now := time.UnixMilli(10 * width)
	for name, c := range map[string]struct {
		history             History
		temporary, arriving uint64
		want                Outlook
	}{
		"no limit":             {sized(0), 0, 1, Outlook{DueBefore: none}},
		"it fits":              {sized(1000), 0, 0, Outlook{DueBefore: none}},
		"a flush may not fit":  {sized(1000), 0, 1, Outlook{DueBefore: none, Tight: true}},
		"nothing is compacted": {sized(500), 100, 0, Outlook{DueBefore: none, Tight: true, Hurried: 10}},
		"a usual drop":         {sized(900), 0, 0, Outlook{DueBefore: width, Tight: true}},
		"a large drop":         {sized(500), 0, 0, Outlook{DueBefore: 5 * width, Tight: true, Waits: true}},
		"no grace":             {History{Policy: Policy{BytesMax: 500}}, 0, 0, Outlook{DueBefore: 5 * width, Tight: true}},
		"the limit is new":     {sized(0).With(sized(900).Policy, now), 0, 0, Outlook{DueBefore: width, Tight: true, Waits: true}},
	} {
		var parts []Partition
		for i := range int64(10) {
			parts = append(parts, Partition{Start: i * width, End: (i + 1) * width, Bytes: 100, Temporary: c.temporary})
		}
		if got := c.history.Outlook(parts, c.arriving, now); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}
