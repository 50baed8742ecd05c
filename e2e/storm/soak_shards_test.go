//go:build e2e

package storm

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"
)

// survey is what a node says of any number of shards.
type survey struct {
	Shards []surveyedShard
	Spares []struct{ Name string }
	Keys   []struct{ SlotsLeft int }
}

type surveyedShard struct {
	Number         int
	State, Summary string
	Held, Erasing  int
	Detour         *struct{}
	Nodes          []struct {
		Name      string
		Up, Leads bool
		Bytes     int64
	}
}

// survey asks the first node of shard 1 that responds. Any goroutine may call it.
func (k *soak) survey() (_ survey, err error) {
	for _, n := range k.nodes[:3] {
		var answer struct{ Data struct{ Sharding survey } }
		ctx, cancel := context.WithTimeout(k.t.Context(), requestMax)
		err = n.decode(ctx, http.MethodGet, "/api/v1/status/cluster", "", &answer)
		cancel()
		if err == nil {
			return answer.Data.Sharding, nil
		}
	}
	return survey{}, fmt.Errorf("no node of shard 1 gives its status: %s", err.Error())
}

func (s survey) hasDetour() bool {
	return slices.ContainsFunc(s.Shards, func(shard surveyedShard) bool { return shard.Detour != nil })
}

// liveShard is a shard that has not ended.
type liveShard struct {
	number int
	nodes  []*node
	leader *node
}

func (s liveShard) followers() []*node {
	return slices.DeleteFunc(slices.Clone(s.nodes), func(n *node) bool { return n == s.leader })
}

// shards waits until each shard has a leader and three nodes that respond. It returns them by number.
func (k *soak) shards() (live []liveShard) {
	k.await("each shard has a leader and three nodes", func() error {
		all, err := k.survey()
		live = nil
		for _, s := range all.Shards {
			if s.State == "ended" {
				continue
			}
			shard := liveShard{number: s.Number}
			for _, m := range s.Nodes {
				n := k.nodes[slices.IndexFunc(k.nodes, func(n *node) bool { return n.Name == m.Name })]
				if m.Up {
					shard.nodes = append(shard.nodes, n)
				}
				if m.Leads {
					shard.leader = n
				}
			}
			if shard.leader == nil || len(shard.nodes) != 3 {
				return fmt.Errorf("shard %d says %s", s.Number, s.Summary)
			}
			live = append(live, shard)
		}
		if len(live) == 0 {
			return cmp.Or(err, errNotYet)
		}
		return nil
	})
	return live
}

// restMax covers the five minutes of a detour, and a move.
func (k *soak) restMax() time.Duration { return 10*time.Minute + k.length/4 }

// awaitRest waits until no detour is left, nothing moves, and the status is good.
func (k *soak) awaitRest() {
	rests := k.poll("the shards rest", k.restMax(), func() error {
		all, err := k.survey()
		for _, s := range all.Shards {
			if s.State != "ended" && (s.Summary != "ok" || s.Held+s.Erasing > 0) {
				return fmt.Errorf("shard %d says %s", s.Number, s.Summary)
			}
		}
		if slices.ContainsFunc(all.Keys, func(keys struct{ SlotsLeft int }) bool { return keys.SlotsLeft > 0 }) {
			return fmt.Errorf("keys move: %v", all.Keys)
		}
		if err != nil {
			return err
		}
		return k.varve("cluster", "status", "--url="+k.nodes[0].URL())
	})
	if !rests {
		k.t.FailNow()
	}
}

// awaitReplicas waits until each node of a shard is ready and sees three voters. A detour or a move may go on.
func (k *soak) awaitReplicas(shard liveShard) {
	for _, n := range shard.nodes {
		whole := k.poll(n.Name+" is ready and sees three voters", k.restMax(), func() error {
			status, err := n.status()
			if len(status.Nodes) != 3 || slices.ContainsFunc(status.Nodes, func(m member) bool { return m.State != "up" || m.Role != "voter" }) {
				if k.hasEnded(shard) { // Its drain has gone on meanwhile.
					return nil
				}
				return cmp.Or(err, fmt.Errorf("it sees %v", status.Nodes))
			}
			return n.ready()
		})
		if !whole {
			k.t.FailNow()
		}
		n.exits = 0
	}
}

func (k *soak) hasEnded(shard liveShard) bool {
	all, _ := k.survey() // The caller asks again.
	return slices.ContainsFunc(all.Shards, func(s surveyedShard) bool { return s.Number == shard.number && s.State == "ended" })
}

// storedBytes returns the disk space of the samples on all nodes.
func (k *soak) storedBytes() (bytes int64) {
	k.await("the status has the sizes", func() error {
		all, err := k.survey()
		for _, shard := range all.Shards {
			for _, n := range shard.Nodes {
				bytes += n.Bytes
			}
		}
		return err
	})
	return bytes
}
