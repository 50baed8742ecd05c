package report

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/varve-db/varve/cluster/members"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/keys/quorum"
)

func (l *line) cluster(ctx context.Context) {
	var s clusterStatus
	if !l.read(ctx, "the cluster", "status/cluster", &s) {
		return
	}
	defer l.copies(s.Copies)
	if s.Alone {
		l.off("One node", "This is a single node")
		return
	}
	l.size(&s)
	if why := s.obstacle(); why != "" {
		f := l.say(health.Problem, "not-serving", "Requests do not work on this node: %s", why)
		f.Figure = "Not serving"
		if s.Waiting != "" {
			f.Details = details("It waits for " + s.Waiting)
		}
		if len(s.Groups) == 0 {
			return
		}
	}
	for _, f := range slices.Concat(s.nodeFaults(), shardFaults(s.Sharding)) {
		l.say(health.Problem, f.kind, "%s", f.text)
	}
	if caution := s.Caution(); caution != "" {
		kind := "node-down"
		if slices.ContainsFunc(s.Nodes, func(n members.NodeStatus) bool { return n.Unreachable }) {
			kind = members.ProblemUnreachable // A new node would not help.
		}
		l.say(health.Warning, kind, "Caution, %s", caution)
	}
	l.problems(s.problems())
	l.frailties(&s)
}

func (l *line) size(s *clusterStatus) {
	leader, where := "", ""
	for _, g := range s.Groups {
		leader = cmp.Or(leader, g.Leader)
	}
	var all, up []string
	count := func(name string, isUp bool) {
		all = append(all, name)
		if isUp {
			up = append(up, name)
		}
	}
	for _, n := range s.Nodes {
		count(n.Name, n.State == stateUp && !n.Unreachable && !s.TakesNoPart(n.Name))
	}
	if s.Sharding != nil && len(s.Sharding.Shards) > 1 {
		shards := 0
		for _, shard := range s.Sharding.Shards {
			if shard.State != placement.Ended {
				shards++
			}
			for _, n := range shard.Nodes {
				count(n.Name, n.Up)
			}
		}
		if shards > 1 {
			where = fmt.Sprintf("%d shards. This one has ", shards)
		}
	}
	f := l.fine("%s%s, and %s leads", where, readable.Counted(len(s.Rows()), "node"), cmp.Or(leader, "none"))
	f.Figure = fmt.Sprintf("%d of %d up", len(union(up)), len(union(all)))
}

// member says what only the nodes of a shard know of it. The words are those of cluster, so the findings merge.
func (l *line) member(s members.Status) {
	for i := range s.Nodes {
		if n := &s.Nodes[i]; len(n.Lag) > 0 && n.State == stateUp && (n.Self || n.Differs > 0) {
			if f := dataFault(n); f.kind != "" {
				l.say(health.Problem, f.kind, "%s %s", n.Name, f.text)
			}
		}
	}
}

// problems adds a finding for each kind of problem that nodes have published.
func (l *line) problems(all []members.Problem) {
	slices.SortFunc(all, func(a, b members.Problem) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Node, b.Node))
	})
	for len(all) > 0 {
		first := all[0]
		var nodes, texts []string
		for ; len(all) > 0 && all[0].Kind == first.Kind; all = all[1:] {
			nodes = append(nodes, all[0].Node)
			texts = append(texts, all[0].Text)
		}
		severity, kind := health.Problem, "node-problem"
		if first.Advisory() {
			severity = health.Warning
		}
		switch first.Kind { // These have advice of their own.
		case members.ProblemDamage, members.ProblemClock, members.ProblemUnreachable, members.ProblemSlowDisk, "quarantine":
			kind = first.Kind
		}
		f := l.say(severity, kind, "There is a problem (%s) on %s", first.Kind, strings.Join(union(nodes), ", "))
		f.Details = details(union(texts)...)
	}
}

// frailties adds what does not make the stop of a node less safe than it was.
func (l *line) frailties(s *clusterStatus) {
	var versions []string
	for _, n := range s.Nodes {
		if n.Version != "" && n.State == stateUp {
			versions = union(versions, []string{n.Version})
		}
	}
	if len(versions) > 1 {
		l.say(health.Warning, "upgrade", "The nodes run different versions: %s", strings.Join(versions, ", "))
	}
	if len(s.Transactions) > 0 {
		l.say(health.Warning, "transactions-wait", "%s over shards waiting", readable.Counted(len(s.Transactions), "transaction"))
	}
	if s.Voters == 1 && (s.Sharding == nil || len(s.Sharding.Shards) < 2) {
		l.say(health.Warning, "frail", "Only one node votes, and nothing can be written without it")
	}
	if s.Sharding == nil {
		if zone := s.MajorityZone(); zone != "" {
			l.say(health.Warning, "frail", "Most voters are in zone %s: the cluster stops if that zone fails", zone)
		}
		return
	}
	l.crowding(s)
	var waiting []string
	for _, k := range s.Sharding.Keys {
		if k.Waiting != "" {
			waiting = append(waiting, k.Waiting)
		}
	}
	if len(waiting) > 0 {
		f := l.say(health.Warning, "move-waits", "%s of keys cannot go on", readable.Counted(len(waiting), "move"))
		f.Details = details(union(waiting)...)
	}
	for _, r := range s.Sharding.Replacements {
		if r.State == "blocked" {
			l.say(health.Warning, "replacement", "%s", r.Summary)
		}
	}
	if all := s.Sharding.Warnings; len(all) > 0 {
		l.say(health.Warning, "frail", "The shards have %s", readable.Counted(len(all), "warning")).Details = details(all...)
	}
}

// crowding adds the shards that have far more series than their share.
func (l *line) crowding(s *clusterStatus) {
	s.Sharding.KeepTenants(l.mayName)
	for _, shard := range s.Sharding.Shards {
		if shard.Crowded == nil {
			continue
		}
		var texts []string
		for _, t := range shard.Crowded.Largest {
			texts = append(texts, fmt.Sprintf("The tenant %s has %d series there, and is %s", t.Name, t.Series, layoutOf(s, t.Name)))
		}
		l.say(health.Warning, "shard-crowded", "Shard %d has far more series than its share: %d, and the mean is %d",
			shard.Number, shard.Series, shard.Crowded.SeriesMean).Details = details(texts...)
	}
}

func layoutOf(s *clusterStatus, tenant string) fmt.Stringer {
	if layout, own := s.Sharding.Layouts.Tenants[tenant]; own {
		return layout
	}
	return s.Sharding.Layouts.New
}

// copies adds the keyspaces whose copies are not in order.
func (l *line) copies(all []quorum.Keyspace) {
	say := func(severity health.Severity, kind, format string, applies func(quorum.Keyspace) bool) {
		var texts []string
		for _, k := range all {
			if applies(k) {
				texts = append(texts, cmp.Or(k.Warning(), k.Name))
			}
		}
		if len(texts) > 0 {
			l.say(severity, kind, format, readable.Counted(len(texts), "keyspace")).Details = details(texts...)
		}
	}
	say(health.Problem, "copies-lost", "The keys of %s are lost", func(k quorum.Keyspace) bool { return k.State == "lost" })
	say(health.Problem, "copies", "Requests for %s fail", func(k quorum.Keyspace) bool { return k.Fails != "" })
	say(health.Warning, "copies-unnamed", "The copies of %s have no policy", func(k quorum.Keyspace) bool { return k.State == "no policy" })
	say(health.Warning, "copies", "The copies of %s are degraded",
		func(k quorum.Keyspace) bool { return k.State == "degraded" && k.Fails == "" })
}
