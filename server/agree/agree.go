package agree

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/varve-db/varve/server/config"
)

// Nodes has the result of config.Config.Compared for each node, by its name.
type Nodes = map[string]map[string]string

// Difference is a setting on which the nodes disagree with each other, or with their cluster.
type Difference struct {
	Setting string `json:"setting"`
	// Nodes has each node's value. Numbered variants stand for digests.
	Nodes map[string]string `json:"nodes"`
	// Odd are the nodes that differ from the cluster's value, or else from more than half of all.
	Odd []string `json:"odd"`
}

// String lists the value of each node.
func (d Difference) String() string {
	var parts []string
	for _, node := range slices.Sorted(maps.Keys(d.Nodes)) {
		parts = append(parts, fmt.Sprintf("%s=%q", node, d.Nodes[node]))
	}
	return strings.Join(parts, " ")
}

// Unanimous reports whether the nodes agree, and differ only from their cluster.
func (d Difference) Unanimous() bool {
	return len(slices.Compact(slices.Collect(maps.Values(d.Nodes)))) == 1
}

// Differences compares nodes, and returns the result by name. A node that does not know a setting
// is of another version, and does not count for it.
func Differences(nodes Nodes, taken config.Shared, self string) []Difference {
	all := []Difference{}
	for name, own := range nodes[self] {
		wanted, isTaken := taken[name]
		wanted = config.Brief(wanted)
		if agreed(nodes, name, own) && (!isTaken || wanted == own) {
			continue
		}
		all = append(all, describe(nodes, name, func(value string) bool {
			if isTaken {
				return value == wanted
			}
			return ofMost(nodes, name, value)
		}))
	}
	slices.SortFunc(all, func(a, b Difference) int { return strings.Compare(a.Setting, b.Setting) })
	return all
}

func agreed(nodes Nodes, name, value string) bool {
	for _, settings := range nodes {
		if other, known := settings[name]; known && other != value {
			return false
		}
	}
	return true
}

func ofMost(nodes Nodes, name, value string) bool {
	lead := 0
	for _, settings := range nodes {
		if other, known := settings[name]; known && other == value {
			lead++
		} else if known {
			lead--
		}
	}
	return lead > 0
}

// describe hides digests: they would let a reader test guesses of a password.
func describe(nodes Nodes, name string, usual func(value string) bool) Difference {
	d := Difference{Setting: name, Nodes: map[string]string{}, Odd: []string{}}
	var variants []string
	for _, node := range slices.Sorted(maps.Keys(nodes)) {
		value, known := nodes[node][name]
		if !known {
			continue
		}
		if !usual(value) {
			d.Odd = append(d.Odd, node)
		}
		if strings.HasPrefix(value, config.DigestPrefix) {
			if !slices.Contains(variants, value) {
				variants = append(variants, value)
			}
			value = fmt.Sprint("variant ", slices.Index(variants, value)+1)
		}
		d.Nodes[node] = value
	}
	return d
}

// Next returns taken with each value of own that all nodes have. Nodes has every member.
// Values that do not fit those that stay are not taken.
func Next(nodes Nodes, taken config.Shared, own config.Config) config.Shared {
	next := config.Shared{}
	maps.Copy(next, taken)
	for name, value := range own.Shared() {
		if everywhere(nodes, name, config.Brief(value)) {
			next[name] = value
		}
	}
	if maps.Equal(next, taken) {
		return taken
	}
	if _, err := own.Share(next); err == nil {
		return next
	}
	for name := range next { // only these depend on each other
		if strings.HasPrefix(name, "redis.") || strings.HasPrefix(name, "topics.") {
			delete(next, name)
			if before, ok := taken[name]; ok {
				next[name] = before
			}
		}
	}
	return next
}

func everywhere(nodes Nodes, name, value string) bool {
	for _, settings := range nodes {
		if other, known := settings[name]; !known || other != value {
			return false
		}
	}
	return true
}
