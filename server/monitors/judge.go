package monitors

import (
	"fmt"
	"slices"

	"github.com/prometheus/prometheus/discovery"

	"github.com/varve-db/varve/ingest/scrape"
	"github.com/varve-db/varve/internal/operator"
	"github.com/varve-db/varve/rules"
	"github.com/varve-db/varve/rules/definition"
)

// object is a monitor or a PrometheusRule. Without a refusal, latest and good have the same spec.
type object struct {
	latest  *version
	good    *version // in force, or nil
	inForce translation
	refusal error
	// crowded says that only the limits of its namespace refuse it. Other objects may make room.
	crowded bool
}

// translation is what a version becomes. The zero value is nothing.
type translation struct {
	operator.Result
	groups []definition.Group
}

// judgeLocked puts the latest version of an object in force, or refuses it and leaves the last good one.
func (s *Set) judgeLocked(o *object) {
	id := o.latest.id()
	t, err := s.translateLocked(o.latest)
	o.crowded = false
	if err == nil {
		err = t.Fits(minus(s.usage[id.namespace], o.inForce.Usage))
		o.crowded = err != nil
	}
	if err != nil {
		s.refuseLocked(o, err)
		return
	}
	o.good, o.refusal = o.latest, nil
	s.unsaved[id] = true
	s.enforceLocked(o, t)
	s.options.Log.Info("object applied", "object", id.String(), "jobs", len(t.Jobs), "groups", len(t.groups))
}

func (s *Set) refuseLocked(o *object, err error) {
	if o.refusal != nil && o.refusal.Error() == err.Error() {
		return
	}
	o.refusal = err
	s.noteRulesLocked(o)
	s.options.Log.Error("object refused", "object", o.latest.id().String(), "last_good_in_use", o.good != nil, "err", err)
}

// renewLocked translates the last good version by the present settings. It ends if they refuse it, as after a loss of trust.
func (s *Set) renewLocked(o *object) {
	if o.good == nil {
		return
	}
	id := o.good.id()
	t, err := s.translateLocked(o.good)
	if err == nil {
		err = t.Fits(minus(s.usage[id.namespace], o.inForce.Usage))
	}
	if err != nil {
		o.good, t = nil, translation{}
		s.unsaved[id] = true
	}
	s.enforceLocked(o, t)
}

func (s *Set) removeLocked(o *object) {
	id := o.latest.id()
	s.enforceLocked(o, translation{})
	delete(s.objects, id)
	s.unsaved[id] = true
	if id.kind == operator.PrometheusRule {
		s.ruleChanges[id.String()] = nil
	}
	s.options.Log.Info("object removed", "object", id.String())
}

func (s *Set) translateLocked(v *version) (translation, error) {
	trusted := s.trusts(v.Metadata.Namespace)
	result, err := operator.Translate(v.Kind, v.text(), operator.Policy{Trusted: trusted, Global: s.settings.Global})
	if err != nil {
		return translation{}, err
	}
	t := translation{Result: *result}
	for _, job := range t.Jobs {
		if name := job.Config.JobName; slices.Contains(s.settings.FileJobs, name) {
			return translation{}, fmt.Errorf("the configuration file already has a job %q: remove that job", name)
		}
	}
	if v.Kind == operator.PrometheusRule {
		t.groups, err = s.settings.Parser.Object(v.id().String(), t.RuleFile, !trusted)
		t.RuleFile = nil
	}
	return t, err
}

// enforceLocked replaces the jobs and groups of an object.
func (s *Set) enforceLocked(o *object, t translation) {
	namespace := o.latest.Metadata.Namespace
	others := minus(s.usage[namespace], o.inForce.Usage)
	s.usage[namespace] = operator.Usage{Jobs: others.Jobs + t.Usage.Jobs, Rules: others.Rules + t.Usage.Rules}
	if s.usage[namespace] == (operator.Usage{}) {
		delete(s.usage, namespace)
	}
	kept := map[string]bool{}
	for _, job := range t.Jobs {
		kept[job.Config.JobName] = true
		s.scraper.SetAdded(job.Config.JobName, s.addedJob(job, namespace))
	}
	for _, job := range o.inForce.Jobs {
		if !kept[job.Config.JobName] {
			s.scraper.SetAdded(job.Config.JobName, nil)
		}
	}
	o.inForce = t
	s.noteRulesLocked(o)
}

func (s *Set) addedJob(job *operator.Job, namespace string) *scrape.AddedJob {
	added := &scrape.AddedJob{Config: job.Config, Guard: job.Guard, Explain: job.Explain, Discoveries: s.discoveries(job.Discoveries...)}
	if !s.trusts(namespace) && job.Discoveries[0].Role != podRole {
		// The discovery of EndpointSlices reads a pod only when its slice changes. If the pod's own event
		// comes later, the guard would not know its address until the next change.
		added.Evidence = s.discoveries(operator.Discovery{Role: podRole, Namespace: namespace})
	}
	return added
}

const podRole = "pod"

func (s *Set) discoveries(list ...operator.Discovery) map[string]discovery.Config {
	byKey := map[string]discovery.Config{}
	for _, d := range list {
		key := d.Role + "/" + d.Namespace
		if d.Node {
			key += "/nodes"
		}
		byKey[key] = s.cluster.Discovery(d.Role, d.Namespace, d.Node)
	}
	return byKey
}

func (s *Set) trusts(namespace string) bool { return slices.Contains(s.options.Trusted, namespace) }

func (s *Set) noteRulesLocked(o *object) {
	if id := o.latest.id(); id.kind == operator.PrometheusRule {
		s.ruleChanges[id.String()] = &rules.Object{Groups: o.inForce.groups, Err: o.refusal}
	}
}

func minus(all, part operator.Usage) operator.Usage {
	return operator.Usage{Jobs: all.Jobs - part.Jobs, Rules: all.Rules - part.Rules}
}
