package control

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/members"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/shard/keymove"
)

const (
	// withDays is the body of a call for a report with days.
	withDays = "days"
	// reportWait is how long a node may take for its report, and daysWait for one with days.
	reportWait, daysWait = 2 * time.Second, 10 * time.Second
	// atLimitFor is how long a tenant counts as being at its limit after a refusal.
	atLimitFor = 5 * time.Minute
)

// report is what a node says of itself.
type report struct {
	placement.Usage
	Leads bool `json:"leads,omitempty"`
	Full  bool `json:"full,omitempty"`
	// Deleted is the number of the last deletion that the node has carried out.
	Deleted uint64 `json:"deleted,omitempty"`
	// Hears says what the node hears of each serving shard.
	Hears map[placement.Number]hearing `json:"hears,omitempty"`
	// Problems are the node's own.
	Problems []members.Problem `json:"problems,omitempty"`
	// Unended and AtLimit are as in Inquiry. AtLimit comes only with days.
	Unended int      `json:"unended,omitempty"`
	AtLimit []string `json:"atLimit,omitempty"`
	// Roster comes from a shard's leader alone.
	Roster []placement.Presence `json:"roster,omitempty"`
	// Jobs come from the first shard's leader alone.
	Jobs *jobs `json:"jobs,omitempty"`
}

// jobs is what only the first shard's leader knows.
type jobs struct {
	// Waiting says why a step cannot be taken, by shard. Number 0 is for growth by the setting.
	Waiting  map[placement.Number]string   `json:"waiting,omitempty"`
	Progress map[placement.Number]Progress `json:"progress,omitempty"`
	Keys     []keymove.Progress            `json:"keys,omitempty"`

	Replacements []Replacement `json:"replacements,omitempty"`
}

func (c *Control) report(days bool, keys []placement.Name) (r report, err error) {
	r.Usage, r.Full, err = c.options.Measure(days, keys)
	r.Leads = c.options.Group.View().Here
	r.Roster = c.options.Roster()
	if problems := c.options.Inquiry.Problems; problems != nil {
		r.Problems = problems()
	}
	if unended := c.options.Inquiry.Unended; unended != nil {
		r.Unended = unended()
	}
	if atLimit := c.options.Inquiry.AtLimit; atLimit != nil && days {
		r.AtLimit = atLimit(c.options.Now().Add(-atLimitFor))
	}
	r.Hears = c.hearings()
	_, r.Deleted = c.options.Deletions()
	if last := c.last.Load(); last != nil {
		r.Jobs = new(last.jobs)
		if c.options.KeyMoves != nil {
			r.Jobs.Keys = c.options.KeyMoves()
		}
	}
	return r, err
}

// survey has the reports of all shards that have not ended.
type survey map[placement.Number]replies

// replies are those of one shard's nodes.
type replies []reply

type reply struct {
	call.Replica
	report *report // nil if the node gave none
}

// survey asks the nodes of all serving shards at once. It passes over those that are silent.
func (c *Control) survey(ctx context.Context, m *placement.Map, days bool) survey {
	if days {
		return c.surveyWith(ctx, m, []byte(withDays), daysWait)
	}
	return c.surveyWith(ctx, m, nil, reportWait)
}

func (c *Control) surveyWith(ctx context.Context, m *placement.Map, question []byte, wait time.Duration) survey {
	request := call.Request{Method: methodReport.Name, Body: question}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	s := survey{}
	var asking sync.WaitGroup
	for i := range m.Shards {
		shard := &m.Shards[i]
		if shard.State == placement.Ended {
			continue
		}
		replicas := c.options.Calls.Replicas(shard.Number)
		all := make(replies, len(replicas))
		s[shard.Number] = all
		for j, replica := range replicas {
			all[j].Replica = replica
			if replica.Silent || shard.State == placement.Forming {
				continue
			}
			asking.Go(func() {
				if r, err := call.JSON[report](c.options.Calls.Node(ctx, shard.Number, replica.Address, request)); err == nil {
					all[j].report = &r
				}
			})
		}
	}
	asking.Wait()
	return s
}

// deleted returns nil if the nodes of some shards that respond have carried out all deletions. A shard
// gets no slots before, except as a stand-in: a late deletion would remove what was written since.
func (c *Control) deleted(s survey, shards ...placement.Number) error {
	last, _ := c.options.Deletions()
	for _, n := range shards {
		if slices.ContainsFunc(s[n], func(r reply) bool { return r.report != nil && r.report.Deleted < last }) {
			return fmt.Errorf("shard %d has yet to carry out a deletion", n)
		}
	}
	return nil
}

// undamaged returns nil if a node of a shard responds that has no damage. Otherwise a move would wait for a repair that has no source.
func (s survey) undamaged(n placement.Number) error {
	damage := func(p members.Problem) bool { return p.Kind == members.ProblemDamage }
	if slices.ContainsFunc(s[n], func(r reply) bool { return r.report != nil && !slices.ContainsFunc(r.report.Problems, damage) }) {
		return nil
	}
	return fmt.Errorf("shard %d has damaged data, and no sound node to repair it from: start such a node, run varve check --repair "+
		"on its stopped node, or restore the shard (docs/operating/SHARD-FAILURES.md#a-shard-is-damaged). Then drain it", n)
}

// limitWarnings is for a plan that gives series another shard, where they count as new ones.
func (s survey) limitWarnings() []string {
	var names []string
	for _, shard := range s {
		for _, r := range shard {
			if r.report != nil {
				names = append(names, r.report.AtLimit...)
			}
		}
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	return []string{fmt.Sprintf("tenants are at a limit on series (%.500s): a series that moves counts as new on its next shard, and is refused "+
		"if another series takes its place first; raise active-series or series-per-metric, or drop the surplus series at their senders",
		strings.Join(slices.Compact(names), ", "))}
}

// leader returns the report of the shard's leader, or nil. A leader steps down without a majority.
func (all replies) leader() *report {
	if i := slices.IndexFunc(all, func(r reply) bool { return r.report != nil && r.report.Leads }); i >= 0 {
		return all[i].report
	}
	return nil
}

// sound reports whether the shard takes samples.
func (all replies) sound() bool { return all.leader() != nil && !all.full() }

func (all replies) full() bool { return all.leader() != nil && all.leader().Full }

// usage returns the most that a node has, and the least that one has room for.
func (all replies) usage() (u placement.Usage) {
	for _, r := range all {
		if r.report != nil {
			u = fullest(u, r.report.Usage)
		}
	}
	if leader := all.leader(); leader != nil { // It alone knows the size of Redis's keys.
		u.Keys = leader.Keys
	}
	return u
}

func fullest(u, other placement.Usage) placement.Usage {
	if other.Series > u.Series && u.Days == nil {
		u.Tenants = other.Tenants
	}
	u.Series = max(u.Series, other.Series)
	u.KeyBytes = max(u.KeyBytes, other.KeyBytes)
	u.RedisBytes = max(u.RedisBytes, other.RedisBytes)
	u.RedisBytesMax = max(u.RedisBytesMax, other.RedisBytesMax)
	if u.SeriesMax == 0 || other.SeriesMax > 0 && other.SeriesMax < u.SeriesMax {
		u.SeriesMax = other.SeriesMax
	}
	if other.Bytes >= u.Bytes {
		u.Bytes = other.Bytes
		u.Days = other.Days
		if other.Days != nil { // The days refer to the tenants.
			u.Tenants = other.Tenants
		}
	}
	if u.DiskTotal == 0 || other.DiskTotal > 0 && other.DiskRoom() < u.DiskRoom() {
		u.DiskUsed = other.DiskUsed
		u.DiskTotal = other.DiskTotal
	}
	return u
}
