package main

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/varve-db/varve/server"
	"github.com/varve-db/varve/server/member"
)

// writeCluster writes what a node tells of its cluster for a person.
func writeCluster(w io.Writer, data []byte) error {
	var s struct {
		Alone bool
		member.Status
		Sharding     *server.Sharding
		Transactions []server.WaitingTransaction
		Copies       []server.Copies
	}
	if err := json.Unmarshal(data, &s); err != nil {
		return fmt.Errorf("read what the node says of its cluster: %w", err)
	}
	for _, k := range s.Copies {
		if warning := k.Warning(); warning != "" {
			fmt.Fprintln(w, "warning:", warning)
		}
	}
	if s.Alone {
		_, err := fmt.Fprintln(w, "this node is alone: it was started without --cluster.join")
		return err
	}
	for _, t := range s.Transactions {
		fmt.Fprintf(w, "warning: transaction %.8s has locked keys of %q on shard %d for %d s, and waits for shard %d\n",
			t.ID, t.Keyspaces, t.Shard, t.Seconds, t.Anchor)
	}
	if s.Sharding != nil {
		if err := writeShards(w, s.Sharding); err != nil {
			return err
		}
	} else if zone := s.MajorityZone(); zone != "" {
		fmt.Fprintf(w, "warning: most voters are in zone %s: the cluster stops if that zone fails\n", zone)
	}
	for _, line := range clusterNews(&s.Status) {
		fmt.Fprintln(w, line)
	}
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	zoned := slices.ContainsFunc(s.Nodes, func(n member.NodeStatus) bool { return n.Zone != "" })
	endRow := func(zone string) {
		if zoned {
			fmt.Fprint(table, "\t", zone)
		}
		fmt.Fprintln(table)
	}
	fmt.Fprint(table, "NODE\tSTATE\tROLE\tLEADS\tLAG\tHTTP\tVERSION")
	endRow("ZONE")
	for _, n := range s.Rows() {
		self := ""
		if n.Self {
			self = " (this)"
		}
		lag := n.Lacks()
		if s.TakesNoPart(n.Name) {
			lag = "stopped"
		}
		fmt.Fprintf(table, "%s%s\t%s\t%s\t%s\t%s\t%s\t%s", n.Name, self, s.Condition(&n), n.Role,
			orDash(strings.Join(n.Leads, ", ")), lag, orDash(n.HTTP), orDash(n.Version))
		endRow(orDash(n.Zone))
	}
	return table.Flush()
}

// clusterNews are sentences on what is not as it should be.
func clusterNews(s *member.Status) (lines []string) {
	if s.Cluster != "" {
		lines = append(lines, "cluster "+s.Cluster)
	}
	switch {
	case s.WriteDisks == 1:
		lines = append(lines, "an acknowledged write is on the disk of 1 node only (1 votes)")
	case s.WriteDisks > 1:
		lines = append(lines, fmt.Sprintf("an acknowledged write is on the disks of %d nodes (%d vote)", s.WriteDisks, s.Voters))
	}
	if caution := s.Caution(); caution != "" {
		lines = append(lines, caution)
	}
	if s.Waiting != "" {
		lines = append(lines, s.Node+" waits for "+s.Waiting)
	}
	if c := s.Copy; c != nil {
		lines = append(lines, s.Node+" "+c.String())
	}
	if !s.Complete && len(s.Groups) > 0 {
		lines = append(lines, "the cluster is new: it accepts writes once all nodes of cluster.join are there")
	}
	for _, g := range s.Groups {
		if g.Leader == "" {
			lines = append(lines, "no leader of "+g.Name+": writes and up-to-date reads fail")
		}
		if g.Error != "" {
			lines = append(lines, s.Node+" has stopped applying "+g.Name+": "+g.Error)
		}
	}
	for i := range s.Nodes {
		if n := &s.Nodes[i]; n.Full {
			lines = append(lines, n.Name+" has reached its disk space reserve")
		}
	}
	for _, p := range s.Problems {
		if p.Kind == member.ProblemUnready {
			lines = append(lines, p.Node+" is not ready: "+p.Text)
		} else {
			lines = append(lines, fmt.Sprintf("%s has a problem (%s): %s", p.Node, p.Kind, p.Text))
		}
	}
	for _, store := range s.SetAside {
		lines = append(lines, fmt.Sprintf("on %s %s", store.Node, store))
	}
	return lines
}

func orDash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}
