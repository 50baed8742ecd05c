package member

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/cluster"
	"github.com/varve-db/varve/cluster/members"
)

// metrics are the cluster as this node sees it, read when they are asked for.
type metrics struct{ member *Member }

func describe(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("varve_cluster_"+name, help, labels, nil)
}

var (
	descMembers    = describe("members", "Members of the cluster, by how long they have not been heard.", "state")
	descDown       = describe("member_down", "1 for each member that this node counts as down.", "node")
	descLeaderless = describe("leaderless_groups", "Logs that have no leader as far as this node knows: what they hold cannot be written.")
	descLag        = describe("lag_entries", "Entries of the logs that a member should have applied by now, and has not.", "node")
	descAhead      = describe("clock_ahead_seconds", "How far the clock of a member is ahead of this node's.", "node")
	descCorrection = describe("clock_correction_seconds", "What a member adds to its wrong clock to get the cluster's time.", "node")
	descProblem    = describe("problem", "1 for each kind of problem that a member has; varve cluster status has the details.", "node", "kind")
	descWaiting    = describe("waiting", "1 while this node is on its way into the cluster.")
	descSpare      = describe("spare", "1 while this node is a spare.")
	descCopied     = describe("copied_bytes", "Bytes that this node has of the store that it copies; 0 when it copies none.")
	descCopy       = describe("copy_bytes", "Bytes of the store that this node copies; 0 when it copies none.")
)

// Metrics are those of the cluster. They can be read as long as Status.
func (m *Member) Metrics() prometheus.Collector { return metrics{m} }

// Describe is part of prometheus.Collector.
func (metrics) Describe(ch chan<- *prometheus.Desc) {
	ch <- descSpare
	ch <- descDown
	ch <- descCorrection
	for _, d := range []*prometheus.Desc{descMembers, descLeaderless, descLag, descAhead, descProblem, descWaiting, descCopied, descCopy} {
		ch <- d
	}
}

// Collect is part of prometheus.Collector.
func (c metrics) Collect(ch chan<- prometheus.Metric) {
	tell := func(d *prometheus.Desc, value float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, labels...)
	}
	s, r := c.member.Status(), c.member.running.Load()
	progress := members.CopyStatus{}
	if s.Copy != nil {
		progress = *s.Copy
	}
	tell(descCopied, float64(progress.Done))
	tell(descCopy, float64(progress.Total))
	for i, p := range s.Problems { // sorted
		if i == 0 || p.Node != s.Problems[i-1].Node || p.Kind != s.Problems[i-1].Kind {
			tell(descProblem, 1, p.Node, p.Kind)
		}
	}
	spare := 0.0
	if c.member.IsSpare() {
		spare = 1
	}
	tell(descSpare, spare)
	if r == nil {
		tell(descWaiting, 1-spare)
		return
	}
	tell(descWaiting, 0)
	leaderless := 0
	for _, g := range s.Groups {
		if g.Leader == "" {
			leaderless++
		}
	}
	tell(descLeaderless, float64(leaderless))
	states := map[string]int{cluster.Up.String(): 0, cluster.Suspect.String(): 0, cluster.Down.String(): 0, stateUnknown: 0}
	lag, down := map[string]uint64{}, map[string]bool{}
	for _, n := range s.Nodes {
		states[n.State]++
		if n.State == cluster.Down.String() {
			down[n.Name] = true
		}
		for _, entries := range n.Lag {
			lag[n.Name] = max(lag[n.Name], entries)
		}
	}
	for state, n := range states {
		tell(descMembers, float64(n), state)
	}
	for name := range down {
		tell(descDown, 1, name)
	}
	for name, entries := range lag {
		tell(descLag, float64(entries), name)
	}
	ownSkew := c.member.options.Clock.Skew()
	for _, m := range c.member.heardInShard() {
		skew := m.Hints.ClockSkew
		if m.Name == c.member.name { // Its hint is up to a second old.
			skew = ownSkew
		}
		if m.State == cluster.Up {
			tell(descAhead, (m.Ahead + skew - ownSkew).Seconds(), m.Name)
			tell(descCorrection, (-skew).Seconds(), m.Name)
		}
	}
}
