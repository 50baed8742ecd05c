package member

import (
	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/replica/join"
)

// Confirming returns how many voters beside the leader make a majority in the log of keys.
// Without a Member there is no cluster.
func (m *Member) Confirming() (replicas int, clustered bool) {
	if m == nil {
		return 0, false
	}
	voters := 0
	for _, one := range m.Logs()[join.GroupValues].Status().Members {
		if one.Role == log.Voter {
			voters++
		}
	}
	return voters / 2, true
}

// Voters returns the names of the members that vote in the log of samples, or nil until this member runs.
func (m *Member) Voters() (names []string) {
	if m.running.Load() == nil {
		return nil
	}
	for _, one := range m.samples.Log().Status().Members {
		if one.Role == log.Voter {
			names = append(names, one.Name)
		}
	}
	return names
}
