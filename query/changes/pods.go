package changes

import (
	"encoding/binary"
	"math"
	"slices"
)

var (
	// versionLabels tell what a pod runs, the most readable first.
	versionLabels = []string{
		"version", "app_version", "service_version", "service.version", "app_kubernetes_io_version", "label_app_kubernetes_io_version",
		"image", "image_tag", "revision", "commit", "pod_template_hash", "controller_revision_hash",
	}
	// podLabels tell a process from the one that replaces it.
	podLabels = []string{"pod", "pod_name", "kubernetes_pod_name", "k8s_pod_name", "k8s.pod.name", "instance"}
	runLabels = slices.Concat(podLabels, versionLabels, []string{"id", "uid", "container_id"})
	// nodeLabels and zoneLabels tell where a pod runs. Its successor may run elsewhere.
	nodeLabels = []string{"node", "nodename", "kubernetes_node", "k8s_node_name", "k8s.node.name", "host", "hostname", "host_name"}
	zoneLabels = []string{"zone", "availability_zone", "topology_kubernetes_io_zone", "rack", "host_ip"}
)

// life is the rows of one pod in one version, and the first and the last point that they have.
type life struct {
	rows        []int32
	first, last int
}

// lives returns nil if no series begins or ends.
func (t *table) lives() (all []life) {
	if !slices.Contains(t.transient, true) {
		return nil
	}
	identity := slices.DeleteFunc(slices.Clone(t.columns), func(c column) bool { return !slices.Contains(runLabels, c.name) })
	if first := t.rows[0].labels; first.Has("pod") && first.Has("uid") {
		// The pod stays when its container restarts, and when kube-state-metrics gets a new address.
		identity = slices.DeleteFunc(identity, func(c column) bool { return c.name == "container_id" || c.name == "instance" })
	}
	for _, rows := range cells(t.all(), identity) {
		seen := t.sum(rows).seen
		l := life{rows: rows, first: slices.Index(seen, true), last: len(seen) - 1}
		for l.last > 0 && !seen[l.last] {
			l.last--
		}
		if l.first >= 0 {
			all = append(all, l)
		}
	}
	return all
}

// cells groups the rows that agree in some columns.
func cells(rows []int32, by []column) (all [][]int32) {
	indexes := map[string]int{}
	var key []byte
	for _, r := range rows {
		key = key[:0]
		for i := range by {
			key = binary.AppendVarint(key, int64(by[i].of[r]))
		}
		i, ok := indexes[string(key)]
		if !ok {
			i = len(all)
			indexes[string(key)] = i
			all = append(all, nil)
		}
		all[i] = append(all[i], r)
	}
	return all
}

// spots is locate for a table in which pods may come and go. A new pod has no baseline, and its arrival is no finding.
//  1. The pods that stay are compared by all labels. This finds a pod, a node or a zone.
//  2. The other rows are compared by the labels that outlast pods. This finds a service or a route.
//  3. If only some new pods carry such a change, they are named too.
func (t *table) spots(n int) []spot {
	young, gone := make([]bool, len(t.rows)), make([]bool, len(t.rows))
	turns := false
	for _, l := range t.lives() {
		turns = turns || l.first > t.first+1 || l.last < len(t.scratch.seen)-1
		for _, r := range l.rows {
			young[r] = l.first > max(t.first+1, t.fitEnd-2*fitMin)
			gone[r] = l.last < len(t.scratch.seen)-1
		}
	}
	if !turns {
		return t.locate(t.all(), n)
	}
	lasting := *t
	lasting.coarse = true
	lasting.columns = slices.DeleteFunc(slices.Clone(t.columns), func(c column) bool { return c.boundToPods(young) })
	bound := func(c *column) bool { return c.boundToPods(young) }
	found := slices.DeleteFunc(t.locate(lasting.staying(young, gone), n), func(s spot) bool { return !slices.ContainsFunc(s.by, bound) })
	open := t.all()
	for _, s := range found {
		if !s.presence() { // Other pods take over the work of one that ends.
			open = s.outside(open, len(t.rows))
		}
	}
	for _, s := range lasting.locate(open, n) {
		found = append(found, s)
		if part, ok := t.youngPart(s, young); ok {
			found = append(found, part)
		}
	}
	return found
}

// boundToPods reports whether a label describes a pod or its place: by its name, or because new pods have new values.
func (c *column) boundToPods(young []bool) bool {
	if slices.Contains(runLabels, c.name) || slices.Contains(nodeLabels, c.name) || slices.Contains(zoneLabels, c.name) {
		return true
	}
	old := make([]bool, len(c.values))
	for r, value := range c.of {
		old[value] = old[value] || !young[r]
	}
	fresh := 0
	for r, value := range c.of {
		if young[r] && !old[value] {
			fresh++
		}
	}
	return !slices.Contains(workloadLabels, c.name) && 4*fresh > 3*countTrue(young)
}

// staying leaves out the rows that join older ones with the same labels, and the rows that they replace.
func (t *table) staying(young, gone []bool) (rows []int32) {
	for _, cell := range cells(t.all(), t.columns) {
		if slices.ContainsFunc(cell, func(r int32) bool { return young[r] != young[cell[0]] }) {
			cell = slices.DeleteFunc(cell, func(r int32) bool { return young[r] || gone[r] })
		}
		rows = append(rows, cell...)
	}
	slices.Sort(rows)
	return rows
}

// youngPart returns the fewest new pods with a common label without which a spot goes on as before, such as a canary.
func (t *table) youngPart(s spot, young []bool) (best spot, ok bool) {
	if s.presence() || !t.ratio && s.relative() < 0.75 { // New pods take their part of any sum.
		return best, false
	}
	for i := range t.columns {
		var suspect []int32
		most := math.Inf(-1)
		for _, rows := range cells(s.rows, t.columns[i:i+1]) {
			if slices.ContainsFunc(rows, func(r int32) bool { return !young[r] }) {
				continue
			}
			if away := s.delta * mean(t.sum(rows).values[t.start:]); away > most {
				suspect = rows
				most = away
			}
		}
		if suspect == nil || ok && len(suspect) >= len(best.rows) {
			continue
		}
		part := spot{group: group{suspect, s.change}, by: append([]*column{&t.columns[i]}, s.by...), young: true}
		rest := t.sum(part.outside(s.rows, len(t.rows)))
		if rest.seen[len(rest.seen)-1] && math.Abs(t.measure(rest).delta) < math.Abs(s.delta)/5 {
			best = part
			ok = true
		}
	}
	return best, ok
}
