package spans

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/strong"
	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/internal/sleep"
)

// proposeMax is how long the entry of a digest may take, and verdictMax a verdict.
const (
	proposeMax = 10 * time.Second
	verdictMax = 5 * time.Second
)

// Report is what a comparison has found.
type Report struct {
	// Skipped says why the keys of a shard were not compared.
	Skipped string `json:"skipped,omitempty"`
	// Nodes gave digests. Absent has the reason for each other node.
	Nodes  []string          `json:"nodes"`
	Absent map[string]string `json:"absent"`
	// Spans is the number of spans. Unread counts, by node, those that it could not read.
	Spans       int            `json:"spans"`
	Unread      map[string]int `json:"unread"`
	Differences []Difference   `json:"differences"`
}

// Merge adds the report of another shard.
func (r *Report) Merge(other Report) {
	r.Skipped = cmp.Or(r.Skipped, other.Skipped)
	r.Nodes = append(r.Nodes, other.Nodes...)
	r.Absent = joined(r.Absent, other.Absent)
	r.Spans += other.Spans
	r.Unread = joined(r.Unread, other.Unread)
	r.Differences = append(r.Differences, other.Differences...)
}

func joined[V any](a, b map[string]V) map[string]V {
	all := map[string]V{}
	maps.Copy(all, a)
	maps.Copy(all, b)
	return all
}

// Difference is a span in which replicas differ.
type Difference struct {
	strong.Span
	Holds string `json:"holds"`
	// Majority are the nodes that agree, and Outvoted repair the span. Without a majority both
	// are empty.
	Majority []string          `json:"majority"`
	Outvoted []string          `json:"outvoted"`
	Digests  map[string]string `json:"digests"`
}

// verdict reports the leader's result to a node that took part.
type verdict struct {
	Differences []Difference `json:"differences"`
}

// Compare has the leader compare the keys of all nodes now.
func (k *Keeper) Compare(ctx context.Context) (Report, error) {
	s := k.o.Store.Group().Status()
	if s.Leader == s.ID {
		return k.compareAsLeader(ctx)
	}
	for _, m := range s.Members {
		if m.ID != s.Leader {
			continue
		}
		a, err := k.call(ctx, Peer{m.Name, m.Address}, question{Compare: true})
		if err != nil {
			return Report{}, fmt.Errorf("compare keys at %s: %w", m.Name, err)
		}
		return a.Report, nil
	}
	return Report{}, errors.New("compare keys: there is no leader")
}

// compareFor compares for another node, and keeps its connection alive meanwhile.
func (k *Keeper) compareFor(ctx context.Context, l *link) (Report, error) {
	ctx, cancel := context.WithCancel(ctx)
	var waiting sync.WaitGroup
	defer waiting.Wait()
	defer cancel()
	waiting.Go(func() {
		defer cancel()
		for alive := true; alive && sleep.For(ctx, pendingAfter); {
			alive = l.write(frameWait, nil) == nil
		}
	})
	return k.compareAsLeader(ctx)
}

// compareAsLeader counts a difference only if a second digest shows it too. A node whose disk was
// full may have dropped large values ahead of the first entry. Their deletion was committed by
// then, so it comes before the second.
func (k *Keeper) compareAsLeader(ctx context.Context) (Report, error) {
	if err := take(ctx, k.comparing); err != nil {
		return Report{}, err
	}
	defer func() { <-k.comparing }()
	members := k.members()
	report, err := k.round(ctx, members, borders(k.o.Local, spanBytes))
	if err != nil {
		return report, err
	}
	if len(report.Differences) > 0 {
		var doubted []strong.Span
		for _, d := range report.Differences {
			doubted = append(doubted, d.Span)
		}
		second, err := k.round(ctx, members, doubted)
		if err != nil {
			return report, err
		}
		report.Differences = second.Differences
		report.Nodes = slices.DeleteFunc(report.Nodes, func(name string) bool { return second.Absent[name] != "" })
		maps.Copy(report.Absent, second.Absent)
		for name, count := range second.Unread {
			report.Unread[name] = max(report.Unread[name], count)
		}
	}
	k.announce(ctx, members, report)
	return report, nil
}

// round has all members hash the spans at one entry.
func (k *Keeper) round(ctx context.Context, members []Peer, spans []strong.Span) (Report, error) {
	limited, cancel := context.WithTimeout(ctx, proposeMax)
	defer cancel()
	index, err := k.o.Store.ProposeDigest(limited, spans)
	if err != nil {
		return Report{}, err
	}
	collect := func(ctx context.Context, p Peer) ([]*uint64, error) { return k.collect(ctx, p, index) }
	byName := map[string][]*uint64{}
	absent := map[string]string{}
	for _, r := range call.Each(ctx, members, collect) {
		if r.Err != nil {
			absent[r.From.Name] = r.Err.Error()
		} else if len(r.Reply) == len(spans) {
			byName[r.From.Name] = r.Reply
		}
	}
	report := judge(spans, byName, len(members))
	report.Absent = absent
	return report, ctx.Err()
}

// collect waits for a node's digest.
func (k *Keeper) collect(ctx context.Context, p Peer, index uint64) ([]*uint64, error) {
	defer health.Await(ctx)()
	for {
		var a answer
		var err error
		if p.Name == k.o.Name {
			a, err = k.sums(ctx, index)
		} else {
			a, err = k.call(ctx, p, question{Sums: index})
		}
		if err = errors.Join(err, ctx.Err()); err != nil || !a.Pending {
			return a.Sums, err
		}
	}
}

// judge compares the sums of each span. A majority is more than half of all members.
func judge(spans []strong.Span, sums map[string][]*uint64, members int) Report {
	r := Report{Nodes: slices.Sorted(maps.Keys(sums)), Spans: len(spans), Unread: map[string]int{}, Differences: []Difference{}}
	for i, s := range spans {
		d := Difference{Span: s, Holds: describe(s), Majority: []string{}, Outvoted: []string{}, Digests: map[string]string{}}
		votes := map[uint64][]string{}
		for _, name := range r.Nodes {
			sum := sums[name][i]
			if sum == nil {
				r.Unread[name]++
				continue
			}
			votes[*sum] = append(votes[*sum], name)
			d.Digests[name] = fmt.Sprintf("%016x", *sum)
		}
		if len(votes) < 2 {
			continue
		}
		for _, names := range votes {
			if 2*len(names) > members {
				d.Majority = names
				d.Outvoted = slices.DeleteFunc(slices.Sorted(maps.Keys(d.Digests)), func(name string) bool { return slices.Contains(names, name) })
			}
		}
		r.Differences = append(r.Differences, d)
	}
	return r
}

// announce sends the verdict to the nodes that took part. One that misses it gets the next.
func (k *Keeper) announce(ctx context.Context, members []Peer, r Report) {
	ctx, cancel := context.WithTimeout(ctx, verdictMax)
	defer cancel()
	v := verdict{r.Differences}
	var telling sync.WaitGroup
	defer telling.Wait()
	for _, p := range members {
		switch {
		case len(r.Nodes) < 2 && len(members) > 1 || !slices.Contains(r.Nodes, p.Name):
		case p.Name == k.o.Name:
			k.obey(v)
		default:
			telling.Go(func() {
				if _, err := k.call(ctx, p, question{Verdict: &v}); err != nil {
					k.o.Log.Warn("could not send a node the result of comparing its keys", "node", p.Name, "error", err)
				}
			})
		}
	}
}

// obey stops reading what others have outvoted, and asks for its repair.
func (k *Keeper) obey(v verdict) {
	var undecided []Difference
	for _, d := range v.Differences {
		_, err := unit(d.Span)
		switch {
		case err != nil || d.Digests[k.o.Name] == "":
		case len(d.Majority) == 0:
			undecided = append(undecided, d)
			k.o.Log.Error("nodes have different keys, and no majority agrees: nothing is changed", "holds", d.Holds, "span", d.String(), "digests", d.Digests)
		case slices.Contains(d.Outvoted, k.o.Name):
			k.o.Log.Error("this node has other keys than the majority, and replaces them", "holds", d.Holds, "span", d.String(), "digests", d.Digests)
			k.Distrust(d.Span)
			k.o.Damaged(d.Span, true, "most nodes have other keys")
		}
	}
	if len(undecided) == 0 {
		k.o.Undecided("")
		return
	}
	k.o.Undecided(fmt.Sprintf("its keys differ from those of other nodes in %d spans (first: %s), and no majority agrees: see varve cluster compare",
		len(undecided), undecided[0].Holds))
}
