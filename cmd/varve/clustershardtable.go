package main

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/server"
)

// writeShards writes the table of shards, and what belongs below it.
func writeShards(w io.Writer, s *server.Sharding) error {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "SHARD\tNODES\tSERIES\tSLOTS\tDISK\tSTATE")
	for _, shard := range s.Shards {
		var names []string
		for _, n := range shard.Nodes {
			if n.Leads {
				n.Name += "*"
			}
			names = append(names, n.Name)
		}
		series, disk := "-", "-"
		if shard.Majority && shard.Cut == "" || shard.Series+shard.Bytes > 0 {
			series = shortCount(shard.Series)
			disk = terminal.Bytes(uint64(shard.Bytes))
		}
		fmt.Fprintf(table, "%d\t%s\t%s\t%s\t%s\t%s\n",
			shard.Number, orDash(strings.Join(names, " ")), series, percent(shard.Slots), disk, shard.Summary)
	}
	if err := table.Flush(); err != nil {
		return err
	}
	if err := writePlacedKeys(w, s); err != nil {
		return err
	}
	writeLoads(w, s)
	var spares []string
	for _, spare := range s.Spares {
		name := inZone(spare.Name, spare.Zone)
		if spare.For != 0 {
			name += fmt.Sprint(" for shard ", spare.For)
		}
		spares = append(spares, name)
	}
	if len(spares) > 0 {
		fmt.Fprintln(w, "spares:", strings.Join(spares, ", "))
	}
	for _, r := range s.Replacements {
		fmt.Fprintln(w, r.Summary)
	}
	if len(s.Shards) > 0 && s.Shards[0].Dedicated {
		fmt.Fprintln(w, "shard 1 is dedicated, and gets no slots: varve cluster cancel --shard=1 gives it a share again")
	}
	if !s.Layouts.IsZero() {
		fmt.Fprintf(w, "layouts: new tenants are %s; tenants with another layout: %d\n", s.Layouts.New, len(s.Layouts.Tenants))
	}
	if s.Paused {
		fmt.Fprintln(w, "moves of history and replacements are paused: varve cluster resume lets them go on")
	}
	for _, p := range s.ProblemsElsewhere() {
		fmt.Fprintf(w, "%s has a problem (%s): %s\n", p.Node, p.Kind, p.Text)
	}
	for _, cut := range s.Cuts {
		fmt.Fprintln(w, cut)
	}
	for _, warning := range s.Warnings {
		fmt.Fprintln(w, "warning:", warning)
	}
	_, err := fmt.Fprintf(w, "\nThis node belongs to shard %d:\n", s.Shard)
	return err
}

// writeLoads writes what the table of shards has no column for.
func writeLoads(w io.Writer, s *server.Sharding) {
	var keys, redis []string
	for _, shard := range s.Shards {
		if shard.KeyBytes > 0 {
			keys = append(keys, fmt.Sprintf("%s on shard %d", terminal.Bytes(uint64(shard.KeyBytes)), shard.Number))
		}
		for _, n := range shard.Nodes {
			if n.RedisBytes > 0 {
				redis = append(redis, fmt.Sprintf("%s on shard %d", terminal.Bytes(uint64(n.RedisBytes)), shard.Number))
			}
		}
		if shard.Crowded != nil {
			fmt.Fprintf(w, "warning: shard %d has far more series than the mean of %s: varve status names its largest tenants\n",
				shard.Number, shortCount(shard.Crowded.SeriesMean))
		}
	}
	if len(keys) > 0 {
		fmt.Fprintln(w, "keys and documents on disk:", strings.Join(keys, ", "))
	}
	if len(redis) > 0 {
		fmt.Fprintln(w, "memory of the Redis Cluster database:", strings.Join(redis, ", "))
	}
}

// writePlacedKeys writes the table of the keyspaces and databases that do not rest on shard 1.
func writePlacedKeys(w io.Writer, s *server.Sharding) error {
	if len(s.Keys) == 0 {
		return nil
	}
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "\nKIND\tNAME\tPLACED\tSHARDS\tSTATE")
	for _, k := range s.Keys {
		wanted := "all"
		if k.Wanted != 0 {
			wanted = fmt.Sprint(k.Wanted)
		}
		var parts []string
		for _, p := range k.Parts {
			parts = append(parts, fmt.Sprintf("%d (%s)", p.Shard, percent(p.Slots)))
		}
		if k.Move != nil {
			k.Summary += fmt.Sprintf(" (%s sent)", terminal.Bytes(uint64(k.Move.Bytes)))
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\n", k.Kind, orDash(k.Name.Name), wanted, strings.Join(parts, ", "), k.Summary)
	}
	return table.Flush()
}

// listKeys returns shares of keyspaces and databases in words.
func listKeys(shares []server.KeyShare) string {
	texts := make([]string, len(shares))
	for i, share := range shares {
		if texts[i] = share.Name.String(); share.Slots < server.Slots {
			texts[i] = percent(share.Slots) + " of " + texts[i]
		}
	}
	return strings.Join(texts, ", ")
}

// describeGrowth returns a plan in words, and the spares that it takes.
func describeGrowth(o *server.ShardOutcome) (lines, spares []string) {
	for _, f := range o.Formed {
		var nodes []string
		for _, n := range f.Nodes {
			nodes = append(nodes, inZone(n.Name, n.Zone))
			spares = append(spares, n.Name)
		}
		lines = append(lines, fmt.Sprintf("shard %d will be %s.", f.Shard, strings.Join(nodes, ", ")))
	}
	takes := "It gets"
	if len(o.Formed) > 1 {
		takes = "They get"
	}
	lines = append(lines, fmt.Sprintf("%s %s of new samples at once. %s", takes, percent(o.Slots), describeMove(o)))
	return withWarnings(o, lines...), spares
}

// withWarnings returns lines, followed by the warnings and notes of a plan.
func withWarnings(o *server.ShardOutcome, lines ...string) []string {
	for _, warning := range o.Warnings {
		lines = append(lines, "warning: "+warning)
	}
	return append(lines, o.Notes...)
}

func describeDrain(shard uint16, o *server.ShardOutcome) []string {
	lines := []string{fmt.Sprintf("The other shards get %s of new samples from shard %d at once. %s",
		percent(o.Slots), shard, describeMove(o))}
	if shard == 1 {
		lines = append(lines, "Shard 1 stays, and keeps the map, the settings, the state of alerts and all keys that are not split.")
	}
	return withWarnings(o, lines...)
}

func describeMove(o *server.ShardOutcome) string {
	if len(o.Keys) == 0 {
		return describeHistory(o)
	}
	return fmt.Sprintf("%s These keys move too: %s.", describeHistory(o), listTransfers(o))
}

// listTransfers returns the keys that a plan moves, with their sizes.
func listTransfers(o *server.ShardOutcome) string {
	texts := make([]string, len(o.Keys))
	for i, k := range o.Keys {
		size := "size not known, so the estimates leave it out"
		if k.Bytes != nil {
			size = terminal.Bytes(uint64(*k.Bytes))
		}
		texts[i] = fmt.Sprintf("%s (%s)", listKeys([]server.KeyShare{k.KeyShare}), size)
	}
	return strings.Join(texts, ", ")
}

func describeHistory(o *server.ShardOutcome) string {
	text := fmt.Sprintf("%d days (%s) follow", o.Days, terminal.Bytes(uint64(o.Bytes)))
	switch o.Days {
	case 0:
		return "No day that is on disk has to move."
	case 1:
		text = fmt.Sprintf("1 day (%s) follows", terminal.Bytes(uint64(o.Bytes)))
	}
	if o.Seconds > 0 {
		text += " in about " + server.Roughly(o.Seconds)
	}
	return text + "."
}

func describeLoss(shard uint16, o *server.ShardOutcome) []string {
	days := "no day"
	if all := o.Lost.Days; len(all) > 0 {
		date := func(t int64) string { return time.UnixMilli(t).UTC().Format(time.DateOnly) }
		days = fmt.Sprintf("%s to %s", date(all[0]), date(all[len(all)-1]))
	}
	lines := []string{
		fmt.Sprintf("shard %d ends at once, and the other shards get its slots.", shard),
		fmt.Sprintf("LOST FOR GOOD: the samples of up to %s of all series, of %s (UTC), and its late samples of other days.",
			percent(o.Lost.Slots), days),
	}
	if keys := o.Lost.Keys; len(keys) > 0 {
		lines = append(lines, fmt.Sprintf("LOST FOR GOOD: %s.", listKeys(keys)))
	}
	return append(withWarnings(o, lines...),
		"If its nodes come back, they set their stores aside: varve serve --read-only reads those, for export.")
}

func writePlan(w io.Writer, o *server.ShardOutcome) error {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "SHARD\tSERIES\tSLOTS\tDISK\tRECEIVES\tKEYS\tREDIS")
	for _, l := range o.Loads {
		fmt.Fprintf(table, "%d\t%s\t%s\t%s\t%s\t%s\t%s\n",
			l.Shard, shortCount(l.Series), percent(l.Slots), terminal.Bytes(uint64(l.Bytes)), terminal.Bytes(uint64(l.Received)),
			terminal.Bytes(uint64(l.KeyBytes)), terminal.Bytes(uint64(l.RedisBytes)))
	}
	if err := table.Flush(); err != nil {
		return err
	}
	fmt.Fprintf(w, "With %d nodes, %s of the series change their shard. %s\n", o.Nodes, percent(o.Slots), describeMove(o))
	if o.MonthlyCost > 0 {
		fmt.Fprintf(w, "They cost %s a month.\n", strings.TrimSuffix(strconv.FormatFloat(o.MonthlyCost, 'f', 2, 64), ".00"))
	}
	if o.Refusal != "" {
		fmt.Fprintln(w, "The cluster would refuse this:", o.Refusal)
	}
	_, err := fmt.Fprintln(w, "All figures are estimates. Series and disk space are those of each node of a shard.")
	return err
}

func inZone(name, zone string) string {
	if zone == "" {
		return name
	}
	return name + " (" + zone + ")"
}

func percent(slots int) string { return fmt.Sprintf("%.0f %%", 100*float64(slots)/server.Slots) }

// shortCount returns a number with a suffix for thousands or millions.
func shortCount(n int64) string {
	switch {
	case n >= 999_950:
		return fmt.Sprintf("%.1fM", float64(n)/1e6)
	case n >= 10_000:
		return fmt.Sprintf("%.1fk", float64(n)/1e3)
	}
	return strconv.FormatInt(n, 10)
}
