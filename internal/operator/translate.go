package operator

import (
	"cmp"
	"encoding/json"
	"regexp"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/config"
)

// Kind is a kind of object in monitoring.coreos.com/v1.
type Kind string

// The kinds that Translate reads.
const (
	ServiceMonitor Kind = "ServiceMonitor"
	PodMonitor     Kind = "PodMonitor"
	PrometheusRule Kind = "PrometheusRule"
)

// Policy decides what an object may do. The zero value confines it with the default limits.
type Policy struct {
	// Trusted frees the object from its namespace and from Limits.
	Trusted bool
	// Global fills in what a monitor leaves open, except for the interval. Nil stands for Prometheus's defaults.
	Global *config.GlobalConfig
	Limits Limits
}

// Limits bounds confined objects. A zero field has its default.
type Limits struct {
	// Samples is the highest sample_limit of a job; default 1,000,000.
	Samples uint
	// Interval is the shortest interval of a job or a rule group; default 5 s.
	Interval time.Duration
	// Jobs and Rules bound all objects of a namespace together; default 100 and 1,000.
	Jobs, Rules int
}

func (p Policy) withDefaults() Policy {
	if p.Global == nil {
		global := config.DefaultGlobalConfig
		p.Global = &global
	}
	p.Limits.Samples = cmp.Or(p.Limits.Samples, 1_000_000)
	p.Limits.Interval = cmp.Or(p.Limits.Interval, 5*time.Second)
	p.Limits.Jobs = cmp.Or(p.Limits.Jobs, 100)
	p.Limits.Rules = cmp.Or(p.Limits.Rules, 1000)
	return p
}

// Usage is what counts against the limits of a namespace.
type Usage struct{ Jobs, Rules int }

// Result is a translated object.
type Result struct {
	Kind            Kind
	Namespace, Name string
	// Jobs has a job for each endpoint of a monitor.
	Jobs []*Job
	// RuleFile is a Prometheus rule file with the groups of a PrometheusRule. Its expressions and
	// templates are not checked yet, because the server's settings decide which are valid.
	RuleFile []byte
	Usage    Usage

	policy Policy
}

// Both names become parts of job names, patterns and templates. The API server allows no other characters.
var (
	validNamespace = regexp.MustCompile(`^[a-z0-9][-a-z0-9]{0,62}$`)
	validName      = regexp.MustCompile(`^[a-z0-9][-.a-z0-9]{0,252}$`)
)

// Translate reads an object in the API server's JSON. Its errors are of the type *Refusal.
func Translate(kind Kind, object []byte, policy Policy) (*Result, error) {
	var sent struct {
		Metadata struct{ Namespace, Name string }
		Spec     json.RawMessage
	}
	if err := json.Unmarshal(object, &sent); err != nil {
		return nil, refuse("", "cannot be read: %v", err)
	}
	r := &Result{Kind: kind, Namespace: sent.Metadata.Namespace, Name: sent.Metadata.Name, policy: policy.withDefaults()}
	var err error
	switch {
	case !validNamespace.MatchString(r.Namespace):
		err = refuse("metadata.namespace", "is not the name of a namespace")
	case !validName.MatchString(r.Name):
		err = refuse("metadata.name", "is not the name of an object")
	case kind == ServiceMonitor || kind == PodMonitor:
		err = r.addJobs(sent.Spec)
	case kind == PrometheusRule:
		err = r.addRules(sent.Spec)
	default:
		err = refuse("kind", "is %s, which Varve does not read", quote(string(kind)))
	}
	if err != nil {
		return nil, err
	}
	return r, nil
}

// Fits refuses a confined object for which the other objects of its namespace leave no room.
func (r *Result) Fits(others Usage) error {
	const tooMany = "would give the namespace %s %d %s, and the limit is %d"
	limits := r.policy.Limits
	jobs := others.Jobs + r.Usage.Jobs
	rules := others.Rules + r.Usage.Rules
	switch {
	case r.policy.Trusted:
		return nil
	case r.Usage.Jobs > 0 && jobs > limits.Jobs:
		return refuse(r.endpointsField(), tooMany, quote(r.Namespace), jobs, "jobs", limits.Jobs)
	case r.Usage.Rules > 0 && rules > limits.Rules:
		return refuse("spec.groups", tooMany, quote(r.Namespace), rules, "rules", limits.Rules)
	}
	return nil
}

// needsTrust ends the reason of a refusal that a trusted object would not get.
const needsTrust = "only an object in a trusted namespace may do that"

// checkInterval refuses a confined object's interval that is too short. Zero stands for the default.
func (p Policy) checkInterval(field string, interval model.Duration) error {
	if p.Trusted || interval == 0 || time.Duration(interval) >= p.Limits.Interval {
		return nil
	}
	return refuse(field, "is %s, which is shorter than %s: %s", interval, model.Duration(p.Limits.Interval), needsTrust)
}
