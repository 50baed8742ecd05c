package control

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/varve-db/varve/cluster/placement"
)

// hearing is how much a node hears of a shard.
type hearing uint8

const (
	hearsUnknown hearing = iota // An older node does not say.
	hearsNobody
	hearsFollowers
	hearsLeader
)

// Cut names two shards that cannot reach each other, although another shard reaches one of them.
type Cut [2]placement.Number

// String implements fmt.Stringer.
func (c Cut) String() string {
	return fmt.Sprintf("shards %d and %d cannot reach each other", c[0], c[1])
}

// hearings returns what this node hears of each serving shard.
func (c *Control) hearings() map[placement.Number]hearing {
	all := map[placement.Number]hearing{}
	for _, n := range c.options.Maps.Newest().Serving() {
		all[n] = hearsNobody
		for _, r := range c.options.Calls.Replicas(n) {
			switch {
			case r.Silent:
			case r.Leads:
				all[n] = hearsLeader
			default:
				all[n] = max(all[n], hearsFollowers)
			}
		}
	}
	return all
}

// reach says which other shards reach a shard's leader, and which reach none of its nodes.
type reach struct {
	can, cannot []placement.Number
	// here says that the node of the survey reaches the leader itself.
	here bool
}

// reach judges a shard by the reports that a node of the shard own has got.
func (s survey) reach(own, n placement.Number) (r reach) {
	r.here = s[n].leader() != nil
	for other, all := range s {
		most := hearsUnknown
		for _, one := range all {
			if one.report != nil && !one.Self { // Its calls say more than its heartbeats.
				most = max(most, one.report.Hears[n])
			}
		}
		switch {
		case other == n:
		case most == hearsLeader, other == own && r.here:
			r.can = append(r.can, other)
		case most == hearsNobody && other != own, other == own && !s[n].responds():
			r.cannot = append(r.cannot, other)
		}
	}
	slices.Sort(r.can)
	slices.Sort(r.cannot)
	return r
}

func (all replies) responds() bool {
	return slices.ContainsFunc(all, func(r reply) bool { return r.report != nil })
}

// cut reports whether the shard has a leader that not all can reach.
func (r reach) cut() bool { return len(r.can) > 0 && (len(r.cannot) > 0 || !r.here) }

// certain reports whether a cut rests on more than the heartbeats that the shard own has heard. These
// outlast the death of a shard by seconds. That is reason enough to hold back a step, but not to call the shard healthy.
func (r reach) certain(own placement.Number) bool {
	return r.cut() && (r.here || !slices.Equal(r.can, []placement.Number{own}))
}

// String implements fmt.Stringer, for a cut.
func (r reach) String() string {
	if len(r.cannot) == 0 {
		return fmt.Sprintf("this node cannot reach its leader, %s can", listShards(r.can))
	}
	return fmt.Sprintf("%s cannot reach it, %s can", listShards(r.cannot), listShards(r.can))
}

func listShards(numbers []placement.Number) string {
	texts := make([]string, len(numbers))
	for i, n := range numbers {
		texts[i] = strconv.Itoa(int(n))
	}
	if last := len(texts) - 1; last > 0 {
		return "shards " + strings.Join(texts[:last], ", ") + " and " + texts[last]
	}
	return "shard " + texts[0]
}

// withCuts adds the cuts of a shard to a sorted list.
func (r reach) withCuts(cuts []Cut, n placement.Number) []Cut {
	if !r.cut() {
		return cuts
	}
	for _, other := range r.cannot {
		cuts = append(cuts, Cut{min(n, other), max(n, other)})
	}
	slices.SortFunc(cuts, func(a, b Cut) int { return cmp.Or(cmp.Compare(a[0], b[0]), cmp.Compare(a[1], b[1])) })
	return slices.Compact(cuts)
}

// cutOff returns an error if the first shard's leader, which has made the survey, is cut off from a shard that others reach.
func (s survey) cutOff(n placement.Number) error {
	if r := s.reach(placement.First, n); r.cut() && !r.here {
		return fmt.Errorf("shard %d has a majority, but %s: repair the network", n, r)
	}
	return nil
}

// lostWith returns nil unless a replacement would give up the keys of a node that some node reaches. The logs
// lose nothing with a node, and one that its leader hears hands its copies over.
func (c *Control) lostWith(ctx context.Context, node string) (warnings []string, err error) {
	if c.options.Inquiry.Alone == nil {
		return nil, nil
	}
	spaces := strings.Join(c.options.Inquiry.Alone(node), ", ")
	if spaces == "" {
		return nil, nil
	}
	m := c.options.Maps.Newest()
	for n, all := range c.survey(ctx, m, false) {
		down := func(p placement.Presence) bool { return p.Name == node && p.Absent() }
		if !slices.ContainsFunc(all.roster(), down) || m.Shard(n).Replacement().Leaves(node) {
			continue
		}
		if err := c.options.Inquiry.Absent(ctx, n, node); err != nil {
			return nil, fmt.Errorf("%s may have the only copy of keys of %s, and its leader does not hear it: %w. "+
				"To do without those keys, stop it", node, spaces, err)
		}
		return []string{fmt.Sprintf("%s is down: the keys of %s that only it has are lost", node, spaces)}, nil
	}
	return nil, nil
}

// inquireEvery is how long the loop relies on an inquiry that has found a node. An inquiry holds up its round.
const inquireEvery = 30 * time.Second

// spared is why the loop does not replace a node, and since when it knows that.
type spared struct {
	why error
	at  time.Time
}

// spare returns why a node that its leader does not hear must not be replaced, or nil.
func (l *loop) spare(ctx context.Context, node string) error {
	maps.DeleteFunc(l.spared, func(_ string, s spared) bool { return l.options.Now().Sub(s.at).Abs() >= inquireEvery })
	if s, known := l.spared[node]; known || len(l.options.Spares()) == 0 {
		return s.why
	}
	_, err := l.lostWith(ctx, node)
	if err != nil {
		l.spared[node] = spared{err, l.options.Now()}
	}
	return err
}
