package health

import (
	"slices"
	"time"
)

// Severity says how bad a finding is. A greater one is worse.
type Severity int

// In JSON a severity is its name in lower case.
const (
	Off     Severity = iota // The server has no such thing.
	OK                      // All is known, and in order.
	Unknown                 // Something could not be judged.
	Warning                 // Somebody should look.
	Problem                 // Somebody must act. varve status exits with 3.
)

var severities = []string{"off", "ok", "unknown", "warning", "problem"}

// String implements fmt.Stringer.
func (s Severity) String() string { return severities[s] }

// MarshalText implements encoding.TextMarshaler.
func (s Severity) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler. A later release's name is Unknown.
func (s *Severity) UnmarshalText(text []byte) error {
	*s = Unknown
	if i := slices.Index(severities, string(text)); i >= 0 {
		*s = Severity(i)
	}
	return nil
}

// SeriesPart has the findings about explosions of series and their memory. It is also the name of their hook.
const SeriesPart = "series"

// Finding is one thing that a node has to say of one part. Findings of several nodes become one
// if Part, Kind, Severity, Tenant and Text are equal.
type Finding struct {
	Part     string   `json:"part"` // the line of varve status, such as disk
	Kind     string   `json:"kind"` // a fixed name for programs, such as disk-fills
	Severity Severity `json:"severity"`
	// Tenant sees the finding, beside those who may see the whole node. Empty: only they do.
	Tenant string    `json:"tenant,omitempty"`
	Text   string    `json:"text"` // whole sentences
	Since  time.Time `json:"since,omitzero"`
	// Advice says what to do. Each finding that is worse than OK has it.
	Advice string `json:"advice,omitempty"`
	// Rule is a relabelling rule that removes the cause, as one line of YAML.
	Rule string `json:"rule,omitempty"`
	// Figure is a headline of a few words, such as "3 firing".
	Figure  string   `json:"figure,omitempty"`
	Link    string   `json:"link,omitempty"` // a page of the web UI, such as #/alerts
	Details []Detail `json:"details,omitempty"`
	// Nodes have reported the finding. The report sets them, in a cluster.
	Nodes []string `json:"nodes,omitempty"`
}

// Detail is one of the things that a finding counts, such as a target that is down.
type Detail struct {
	Text string `json:"text"`
	Link string `json:"link,omitempty"`
}

// Report is the data of GET /api/v1/status/health.
type Report struct {
	State Severity `json:"state"` // the worst of all parts
	// Parts are server, alerts, notifications, targets, writes, series, data, keys, disk, backup, cluster,
	// regions, forward, ha, takeover and any other, in this order. One without findings is left out.
	Parts []Part `json:"parts"`
}

// Part is a line of varve status, and a tile of the web UI.
type Part struct {
	Name   string   `json:"name"`
	State  Severity `json:"state"`            // the worst of its findings
	Figure string   `json:"figure,omitempty"` // that of the worst finding that has one
	// Findings are in the order in which they read best. There is at least one.
	Findings []Finding `json:"findings"`
}
