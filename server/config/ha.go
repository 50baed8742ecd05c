package config

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/varve-db/varve/series"
)

// HA says how the senders of HA pairs name themselves.
type HA struct {
	ReplicaLabel string // empty: all senders are stored as they are
	PairLabels   Names
	Failover     time.Duration
}

// pairLabelsMax bounds ha.pair-labels.
const pairLabelsMax = 16

func (h *HA) settings() []Setting {
	return []Setting{
		{Name: "ha.replica-label", Default: "", value: textValue{&h.ReplicaLabel},
			Help: "Label that tells the replicas of an HA pair of Prometheus servers apart, such as prometheus_replica or __replica__. " +
				"One replica is stored, without this label. Empty disables deduplication."},
		{Name: "ha.pair-labels", Default: "cluster,prometheus", value: &h.PairLabels,
			Help: "Labels whose values name an HA pair. A series needs at least one of them to belong to a pair. " +
				"With the default, an exporter's own cluster or prometheus label creates no pair."},
		{Name: "ha.failover", Default: "30s", value: durationValue{&h.Failover},
			Help: "How long the elected replica may be silent or lag before another one is elected."},
	}
}

func (h *HA) validate(*Config) error {
	names := h.PairLabels.List()
	return errors.Join(
		check(len(names) > 0 && len(names) <= pairLabelsMax, "ha.pair-labels has %d labels: name from 1 to %d", len(names), pairLabelsMax),
		check(!slices.Contains(names, h.ReplicaLabel), "ha.pair-labels has the replica label %s: leave it out", h.ReplicaLabel),
		check(!slices.Contains(append(names, h.ReplicaLabel), series.MetricName), "__name__ cannot name an HA pair or its replica"),
		check(h.Failover >= time.Second, "ha.failover is %s: use at least 1s", h.Failover))
}

// Names is a set of names: sorted, with commas between them. A file may have it as a list.
type Names string

// List returns the names.
func (n Names) List() []string {
	return strings.FieldsFunc(string(n), func(r rune) bool { return r == ',' || r == ' ' })
}

// Set takes names with commas between them.
func (n *Names) Set(text string) error {
	*n = Names(strings.Join(slices.Compact(slices.Sorted(slices.Values(Names(text).List()))), ","))
	return nil
}

// String returns what Set takes.
func (n *Names) String() string { return string(*n) }

// Type names the notation.
func (*Names) Type() string { return "names" }
