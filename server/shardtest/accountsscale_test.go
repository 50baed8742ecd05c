package shardtest

import "slices"

// This file has what the stories of shards gain from scaleFrom on. Lower seeds keep their scripts.

// scaleFrom is the first seed of these stories.
const scaleFrom = 200_001

// One of the scaleOpenings is taken while the cluster has one shard and its first samples.
var scaleOpenings = []storyMove{
	{"keep the layout", 1, func(*story) {}},
	{"make the tenant whole", 3, (*story).makeWhole},
	{"split by a label", 1, (*story).splitByGroup},
}

// scaleSteps join a history anywhere after its first grow, also while moves are under way.
var scaleSteps = []storyMove{
	{"loss of shard 1", 1, (*story).loseShard1},
	{"split the tenant", 2, (*story).splitTenant},
	{"grow", 1, (*story).growByOne},
	{"cancel", 1, (*story).cancelMoves},
	{"cancel a drain", 2, (*story).cancelADrain},
	{"dedicate shard 1", 2, (*story).dedicateShard1},
}

// scaled adds an opening and some of the scaleSteps to a history.
func (s *story) scaled(history []storyMove) []storyMove {
	for range 2 + s.random.IntN(2) {
		history = slices.Insert(history, 1+s.random.IntN(len(history)), s.draw(scaleSteps))
	}
	return slices.Insert(history, 0, s.draw(scaleOpenings))
}
