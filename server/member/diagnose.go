package member

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/varve-db/varve/cluster"
	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/cluster/members"
)

// Heartbeats are small and need no disk. So a member is up even if its path drops large packets, or if its disk
// is slow. Each node looks for both once a second. It counts looks and not time, as it may have been paused itself.

const (
	// unlinkedLooks outlasts a dial and the pause after it: a member that returns has connected by then.
	unlinkedLooks = 10
	// slowLooks is in how many seconds with writes a disk has to be slow.
	slowLooks = 5
)

// memberLook is what one look shows of a member.
type memberLook struct {
	log.Member
	log.Fitness
	beats   bool  // Its heartbeats arrive.
	leads   bool  // by its heartbeats
	failure error // why this node has no connection with it
}

// symptoms counts the looks in a row that have shown a fault, by Raft id.
type symptoms struct {
	unlinked, slow map[uint64]int
	committed      uint64 // the sum of both logs at the last look
}

// diagnosis has the faults that have lasted.
type diagnosis struct {
	unlinked    string   // this node's problem
	unreachable []uint64 // members without a connection with a leader
	slowDisks   []Problem
}

// diagnose looks at all members, and gives the result to the status.
func (m *Member) diagnose(seen *symptoms) {
	g := m.samples.Log()
	s := g.Status()
	heard := m.heardInShard()
	var all []memberLook
	for _, one := range s.Members {
		next := memberLook{Member: one.Member, Fitness: g.Fitness(one.ID), failure: m.peers.Failure(one.ID)}
		if i := slices.IndexFunc(heard, func(h cluster.Member) bool { return h.RaftID == one.ID }); i >= 0 {
			next.beats = m.options.Now().Sub(heard[i].Heard) <= silentAfter
			next.leads = next.beats && heard[i].Hints.Leads
		}
		all = append(all, next)
	}
	seen.count(all, s.Committed+m.values.Group().Status().Committed)
	found := seen.judge(all, s.ID, s.Leader)
	m.SetProblem(members.ProblemUnreachable, cmp.Or(found.unlinked, m.leading.reach.lastProblem()))
	r := m.running.Load()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.diagnosis = found
}

func (r *running) lastDiagnosis() diagnosis {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.diagnosis
}

// count adds a look, and forgets the faults that have ended.
func (s *symptoms) count(all []memberLook, committed uint64) {
	next := symptoms{unlinked: map[uint64]int{}, slow: map[uint64]int{}, committed: committed}
	for _, one := range all {
		if one.beats && one.failure != nil {
			next.unlinked[one.ID] = s.unlinked[one.ID] + 1
		}
		if one.SlowSync == 0 {
			continue
		}
		next.slow[one.ID] = s.slow[one.ID]
		if committed > s.committed { // An idle member only repeats its last measurement.
			next.slow[one.ID]++
		}
	}
	*s = next
}

// judge decides which end of a missing connection is cut off. Leader is 0 if this node has none.
func (s *symptoms) judge(all []memberLook, self, leader uint64) (d diagnosis) {
	var names []string
	var failure error
	othersGoOn := leader == 0 && slices.ContainsFunc(all, func(one memberLook) bool { return one.leads })
	for _, one := range all {
		if s.slow[one.ID] >= slowLooks {
			text := fmt.Sprintf("Its disk is much slower than those of a majority: its last syncs took %s each", one.SlowSync.Round(time.Millisecond))
			d.slowDisks = append(d.slowDisks, Problem{Node: one.Name, Kind: members.ProblemSlowDisk, Text: text})
		}
		if s.unlinked[one.ID] < unlinkedLooks {
			continue
		}
		names = append(names, one.Name)
		failure = one.failure
		switch {
		case one.leads:
			d.unreachable = append(d.unreachable, self)
		case leader == self, !othersGoOn && !one.LeaderHears:
			d.unreachable = append(d.unreachable, one.ID)
		}
	}
	if failure != nil {
		slices.Sort(names)
		d.unlinked = fmt.Sprintf("It has no connection with %s, although heartbeats arrive: %v", strings.Join(names, " and "), failure)
	}
	return d
}
