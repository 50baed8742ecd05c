package delivery

import (
	"time"

	"github.com/varve-db/varve/cluster/placement"
)

// State is the outcome of the attempts to reach one destination.
type State struct {
	LastDelivery time.Time `json:"lastDelivery,omitzero"`
	// The other fields are set if the last attempt failed. Error is a result of Reason or StatusReason.
	Error        string    `json:"error,omitempty"`
	FailingSince time.Time `json:"failingSince,omitzero"`
	LastFailure  time.Time `json:"lastFailure,omitzero"`
}

// quietMin is the time without an attempt after which nothing seems to wait for a destination.
const quietMin = 10 * time.Minute

// Record notes an attempt that ends now. An empty reason is a delivery. Interval is the longest
// pause between two attempts: after a much longer one, failures count anew.
func (s *State) Record(reason string, interval time.Duration) {
	now := time.Now().UTC()
	if reason == "" {
		*s = State{LastDelivery: now}
		return
	}
	if !s.failing(interval) || s.FailingSince.After(now) { // The clock may have stepped back.
		s.FailingSince = now
	}
	s.Error = reason
	s.LastFailure = now
}

func (s *State) failing(interval time.Duration) bool { return s.failedWithin(interval + quietMin) }

func (s *State) failedWithin(d time.Duration) bool {
	return s.Error != "" && time.Since(s.LastFailure).Abs() < d
}

// Integration is one way to reach a receiver, such as webhook[0].
type Integration struct {
	Name string `json:"name"`
	State
}

// Receiver is a receiver of the embedded Alertmanager. One without integrations notifies nobody.
type Receiver struct {
	Name         string        `json:"name"`
	Integrations []Integration `json:"integrations"`
	// Interval is the longest group_interval of its routes.
	Interval time.Duration `json:"-"`
}

// blipMax is how long attempts may fail before other regions send this one's alerts too.
const blipMax = 30 * time.Second

// Failing reports whether an integration of any tenant's receivers keeps failing.
func Failing(byTenant map[string][]Receiver) bool {
	for _, receivers := range byTenant {
		for _, r := range receivers {
			for _, i := range r.Integrations {
				if i.failing(r.Interval) && time.Since(i.FailingSince) > blipMax {
					return true
				}
			}
		}
	}
	return false
}

// Alert is a firing alert with the outcome at each of its receivers.
type Alert struct {
	Name        string     `json:"name"`
	Fingerprint string     `json:"fingerprint"` // as in Alertmanager's API
	Receivers   []Receiver `json:"receivers"`
	// Own says that a rule of this server has sent it. It outlasts a deleted rule by some evaluations.
	Own bool `json:"own,omitempty"`
}

// Alertmanager is an external Alertmanager. Each shard sends its own alerts to it.
type Alertmanager struct {
	URL   string           `json:"url"`
	Shard placement.Number `json:"shard,omitempty"` // 0 with only one shard
	State
}

// External describes the external Alertmanagers of one node.
type External struct {
	Configured bool
	Found      []Alertmanager
	// Waiting is when alerts began to wait for discovery to find an Alertmanager. It may be zero.
	Waiting time.Time
}

// Report is the data of GET /api/v1/deliveries.
type Report struct {
	Receivers     []Receiver     `json:"receivers"`
	Alerts        []Alert        `json:"alerts"`
	Alertmanagers []Alertmanager `json:"alertmanagers"`
}
