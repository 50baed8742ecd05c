package log_test

import (
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/log"
)

// suspend stops the cycles of nodes, and returns at once. Their frames wait, as they do in a socket.
func suspend(d time.Duration, nodes ...*timedNode) {
	for _, n := range nodes {
		n.wakes.Store(time.Now().Add(d).UnixNano())
	}
}

func (n *timedNode) awaitWaking() { time.Sleep(time.Until(time.Unix(0, n.wakes.Load()))) }

// takeLongVacancies returns the vacancies of a minute or more that the nodes report within half a minute.
func (c *timedCluster) takeLongVacancies() (all []log.Vacancy) {
	for range 30 {
		time.Sleep(time.Second)
		for _, n := range c.nodes {
			if v, ok := n.group.TakeVacancy(); ok && v.To.Sub(v.From) >= time.Minute {
				all = append(all, v)
			}
		}
	}
	return all
}

func TestASuspendedMajorityIsOneVacancy(t *testing.T) {
	for name, victims := range map[string]func(c *timedCluster) []*timedNode{
		"both followers":            (*timedCluster).followers,
		"the leader and a follower": func(c *timedCluster) []*timedNode { return []*timedNode{c.leader, c.followers()[0]} },
		"all":                       func(c *timedCluster) []*timedNode { return c.nodes },
	} {
		t.Run(name, func(t *testing.T) {
			for range 5 { // Another node may win the election.
				onVirtualTime(t, 3, func(c *timedCluster) {
					c.takeLongVacancies()
					from := time.Now()
					suspend(100*time.Second, victims(c)...)
					time.Sleep(100 * time.Second)
					to := time.Now()
					all := c.takeLongVacancies()
					if len(all) != 1 || all[0].From.Sub(from).Abs() > 5*time.Second || all[0].To.Sub(to).Abs() > 10*time.Second {
						c.t.Errorf("the vacancies are %v, want one from %v to %v", all, from, to)
					}
				})
			}
		})
	}
}

// The other two have a majority meanwhile. One of them fails as the node wakes, so that it may lead at once.
func TestASuspendedMinorityIsNoVacancy(t *testing.T) {
	for round := range 12 {
		onVirtualTime(t, 3, func(c *timedCluster) {
			c.takeLongVacancies()
			victim := c.nodes[round%3]
			suspend(100*time.Second, victim)
			time.Sleep(100*time.Second - time.Duration(round/3)*500*time.Millisecond)
			for _, n := range c.nodes {
				if n != victim {
					id, _ := n.group.Leader()
					n.cut.Store(id == n.id)
				}
			}
			if all := c.takeLongVacancies(); len(all) > 0 {
				c.t.Errorf("round %d: the vacancies are %v", round, all)
			}
		})
	}
}
