package config

import (
	"strings"
	"testing"
)

func TestHASection(t *testing.T) {
	for file, want := range map[string]string{
		"ha: {pair-labels: [z, a, z]}":  "a,z",
		"ha: {pair-labels: 'z, a'}":     "a,z",
		"ha: {pair-labels: []}":         "ha.pair-labels has 0 labels",
		"ha: {pair-labels: [[a]]}":      "must have one value",
		"ha: {replica-label: [a]}":      "must have one value",
		"ha: {replica-label: cluster}":  "has the replica label cluster",
		"ha: {replica-label: __name__}": "__name__ cannot name",
		"ha: {failover: 10ms}":          "use at least 1s",
	} {
		c, err := Load(Sources{Args: []string{"--config.file=f"}, ReadFile: func(string) ([]byte, error) { return []byte(file), nil }})
		got := string(c.Ingest.HA.PairLabels)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", file, got, want)
		}
	}
}
