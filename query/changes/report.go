package changes

import (
	"math"
	"strconv"
)

// Kind says how something changed.
type Kind string

// The kinds of changes.
const (
	Steady   Kind = "steady"
	Rose     Kind = "rose"
	Fell     Kind = "fell"
	Appeared Kind = "appeared"
	Vanished Kind = "vanished"
	Replaced Kind = "rollout"
)

// Report is the result of a search. Times are seconds since 1970.
type Report struct {
	// Each finding has a point at BaselineStart, and one at every Step until End. Those after Start are in the range.
	BaselineStart int64 `json:"baselineStart"`
	Start         int64 `json:"start"`
	End           int64 `json:"end"`
	Step          int64 `json:"step"`
	// Onset is the time of the first point that shows the change, or 0. The range begins there, whatever range was asked for.
	Onset int64 `json:"onset,omitempty"`
	// Leads are the best three findings that tell different things, whether there is a fault or not.
	// Alternatives fill those of a ratio.
	Leads []*Finding `json:"leads"`
	// Findings are the likely causes: the leads that changed, if the expression's change stands out from its noise.
	Findings []*Finding `json:"findings"`
	// Rollouts has the harmless rollouts too.
	Rollouts []*Finding `json:"rollouts"`
	// Expression is the expression as a whole; nil if it has no values.
	Expression *Finding `json:"expression"`
	// Labels explain the expression's change, and Metrics are other metrics that changed. The best come first.
	Labels  []*Finding `json:"labels"`
	Metrics []*Finding `json:"metrics"`
	// Selector chose the metrics. Searched counts the names that gave rows, also in other jobs, and Series those rows.
	Selector string `json:"selector"`
	Searched int    `json:"searched"`
	Series   int    `json:"series"`
	// Followed are the matchers that led into other jobs.
	Followed []string `json:"followed,omitempty"`
	// OtherJobs counts the jobs that gave rows, besides those of Selector.
	OtherJobs int `json:"otherJobs"`
	// ReadFrom is the earliest time that the search for the onset or the baseline has read.
	ReadFrom int64 `json:"-"`
	// Notes say in words what the search could not do, and what it left out.
	Notes []string `json:"notes"`
	// Remarks are those notes that do not mean that the search was cut.
	Remarks []string `json:"remarks,omitempty"`
	// Limited says that a higher limit would give more findings.
	Limited bool `json:"limited,omitempty"`
}

// Finding is a group of series that changed.
type Finding struct {
	// Metric is empty for a part of the expression. Form says what is measured, such as "rate" or "mean".
	Metric string `json:"metric,omitempty"`
	Form   string `json:"form"`
	Kind   Kind   `json:"kind"`
	// Sentence says what Points show. Template has {before}, {during}, {last}, {from} and {until} in place of its figures and times.
	Sentence string `json:"sentence"`
	Template string `json:"template"`
	// Job is that of the series, if they have the same.
	Job     string   `json:"job,omitempty"`
	Rollout *Rollout `json:"rollout,omitempty"`
	// Labels select the series, which also share the labels Implied.
	Labels  map[string]string `json:"labels"`
	Implied map[string]string `json:"implied,omitempty"`
	// Within narrows Labels to the pods or hosts that were followed into another job.
	Within string `json:"within,omitempty"`
	// Peers are other values of one of Labels that changed in the same way.
	Peers *Names `json:"peers,omitempty"`
	// Alike are other metrics that changed in the same series by the same factor.
	Alike *Names `json:"alike,omitempty"`
	// Share is how much of the expression's change is gone without these series and their peers.
	Share float64 `json:"share,omitempty"`
	// Alternative marks a lead that only fills the list, and is never among the Findings. Its series are "wider" or
	// "narrower" than those of the report's first Labels, or "other" ones.
	Alternative string `json:"alternative,omitempty"`
	// Daily means that the same happened a day earlier. Such findings come last.
	Daily bool    `json:"daily,omitempty"`
	Score float64 `json:"score"`
	// Query gives Points. Before and During are their means in the baseline and in the range.
	// If outliers distort the mean before a rise or a fall, Before is the median.
	Query  string  `json:"query"`
	Before Value   `json:"before"`
	During Value   `json:"during"`
	Points []Value `json:"points"`

	origin origin
}

// origin is what the search knows of a finding before its query has run.
type origin struct {
	view   *view
	change change
	places places
	values []float64 // the points, once the query has run
}

// Rollout is a replacement of pods, or of their version. The points of its finding count the new pods.
type Rollout struct {
	// Workload is the Deployment or the like that owns the pods, if kube-state-metrics reports it.
	Workload string `json:"workload,omitempty"`
	// From and Until are whole minutes. There was no new pod at From, and the most were reached by Until.
	From  int64 `json:"from"`
	Until int64 `json:"until"`
	// Old and New count the pods.
	Old int `json:"old"`
	New int `json:"new"`
	// Label has the value Version in the new pods, and had Previous in the old. All are empty if no label tells a version.
	Label    string `json:"label,omitempty"`
	Version  string `json:"version,omitempty"`
	Previous string `json:"previous,omitempty"`
}

// Names lists the first namesMax of Count names. Label is set if they are values of a label.
type Names struct {
	Label string   `json:"label,omitempty"`
	Count int      `json:"count"`
	First []string `json:"first"`
}

const namesMax = 10

func (n *Names) add(name string) {
	n.Count++
	if len(n.First) < namesMax {
		n.First = append(n.First, name)
	}
}

// Value is a number, or NaN where there is none.
type Value float64

// MarshalJSON writes null for what is not finite.
func (v Value) MarshalJSON() ([]byte, error) {
	if !finite(float64(v)) {
		return []byte("null"), nil
	}
	return strconv.AppendFloat(nil, float64(v), 'g', -1, 64), nil
}

func finite(v float64) bool { return v-v == 0 }

// mean ignores gaps. It is NaN if there is nothing else.
func mean(values []float64) float64 {
	var sum, n float64
	for _, v := range values {
		if finite(v) {
			sum += v
			n++
		}
	}
	return sum / n
}

func gaps(n int) []float64 {
	values := make([]float64, n)
	for i := range values {
		values[i] = math.NaN()
	}
	return values
}
