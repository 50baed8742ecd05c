package operator

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"
	"github.com/prometheus/prometheus/util/strutil"
)

// The labels of Kubernetes's discovery.
const (
	meta              = "__meta_kubernetes_"
	metaService       = meta + "service_name"
	metaPod           = meta + "pod_name"
	metaPodIP         = meta + "pod_ip"
	metaServicePort   = meta + "endpointslice_port_name"
	metaPodPortName   = meta + "pod_container_port_name"
	metaPodPortNumber = meta + "pod_container_port_number"
	metaTargetKind    = meta + "endpointslice_address_target_kind"
	metaTargetName    = meta + "endpointslice_address_target_name"
)

const namespaceLabel = "namespace"

// step is a relabel rule with the sentence for the case that it drops the last targets.
type step struct {
	rule *relabel.Config
	// why gets the discovered labels of the targets that the rule dropped. It is nil if the rule drops none.
	why func(dropped []labels.Labels) string
	// selects marks the steps of spec.selector, which can also judge a Service without pods.
	selects bool
}

// setRelabeling gives a job its rules, in this order:
//
//  1. The filters by label, port and phase keep the endpoint's targets.
//  2. The targets get the labels that the Operator gives them.
//  3. The endpoint's own relabelings run.
//  4. The guards run last, so that no rule of the object can undo them.
func (m *monitor) setRelabeling(job *Job, path string, e endpointSpec) error {
	port, err := m.portStep(path, e)
	if err != nil {
		return err
	}
	own, err := m.ownRules(path+".relabelings", e.Relabelings)
	if err != nil {
		return err
	}
	job.Config.MetricRelabelConfigs, err = m.ownRules(path+".metricRelabelings", e.MetricRelabelings)
	if err != nil {
		return err
	}
	job.steps = slices.Concat(m.selection, port)
	// The guard would refuse the address of a finished pod, and that would page.
	if onByDefault(e.FilterRunning) || !m.policy.Trusted {
		finished := filter(relabel.Drop, relabel.MustNewRegexp("Failed|Succeeded"), meta+"pod_phase")
		job.steps = append(job.steps, step{rule: finished, why: allFinished})
	}
	for _, rule := range slices.Concat(m.labelRules(e), m.endpointsRules(e)) {
		job.steps = append(job.steps, step{rule: rule})
	}
	for i, rule := range own {
		job.steps = append(job.steps, step{rule: rule, why: droppedByOwnRule(i)})
	}
	job.steps = append(job.steps, job.guardSteps()...)
	for _, s := range job.steps {
		job.Config.RelabelConfigs = append(job.Config.RelabelConfigs, s.rule)
	}
	job.Config.MetricRelabelConfigs = append(job.Config.MetricRelabelConfigs, job.metricGuards()...)
	return nil
}

// portStep keeps the targets with the endpoint's port. An endpoint without a port has no such step.
func (m *monitor) portStep(path string, e endpointSpec) ([]step, error) {
	var field, source, port string
	switch {
	case e.Port != "" && m.Kind == ServiceMonitor:
		field, source, port = "port", metaServicePort, e.Port
	case e.Port != "":
		field, source, port = "port", metaPodPortName, e.Port
	case e.PortNumber != 0:
		field, source, port = "portNumber", metaPodPortNumber, strconv.FormatUint(uint64(e.PortNumber), 10)
	case e.TargetPort.isNumber && e.TargetPort.text != "0":
		field, source, port = "targetPort", metaPodPortNumber, e.TargetPort.text
	case !e.TargetPort.isNumber && e.TargetPort.text != "":
		field, source, port = "targetPort", metaPodPortName, e.TargetPort.text
	default:
		return nil, nil
	}
	// The Operator takes a port for a regular expression, and charts such as Istio's rely on that.
	pattern, err := m.compile(path+"."+field, port)
	if err != nil {
		return nil, err
	}
	return []step{{rule: filter(relabel.Keep, pattern, source), why: lacksPort(source, port)}}, nil
}

// labelRules gives a target its labels. A later rule wins, so podTargetLabels can replace pod, but not job.
func (m *monitor) labelRules(e endpointSpec) []*relabel.Config {
	rules := []*relabel.Config{
		copyLabel("__tmp_prometheus_job_name", model.JobLabel), // The Operator documents this label for relabelings.
		copyLabel(namespaceLabel, meta+"namespace"),
		copyLabel("pod", metaPod),
		copyLabel("container", meta+"pod_container_name"),
	}
	job := setLabel(model.JobLabel, m.Namespace+"/"+m.Name)
	if m.Kind == ServiceMonitor {
		job = copyLabel(model.JobLabel, metaService)
		rules = append(rules, copyLabel("service", metaService), copyMatch("node", "Node;(.*)", metaTargetKind, metaTargetName))
	}
	for _, key := range m.spec.TargetLabels {
		rules = append(rules, copyObjectLabel(strutil.SanitizeLabelName(key), "service", key)...)
	}
	for _, key := range m.spec.PodTargetLabels {
		rules = append(rules, copyObjectLabel(strutil.SanitizeLabelName(key), "pod", key)...)
	}
	rules = append(rules, job)
	rules = append(rules, copyObjectLabel(model.JobLabel, m.selected(), m.spec.JobLabel)...)
	if name := cmp.Or(e.Port, e.TargetPort.text); name != "" {
		rules = append(rules, setLabel("endpoint", name))
	}
	return rules
}

// selected returns what the monitor's selector and jobLabel refer to, as discovery's labels spell it.
func (m *monitor) selected() string {
	if m.Kind == PodMonitor {
		return "pod"
	}
	return "service"
}

// endpointsLabels matches the start of the labels that only the role endpoints has.
var endpointsLabels = regexp.MustCompile(`kubernetes_endpoint(s?_|s?[^a-z]|s?$)`)

// endpointsRules supplies the labels of the role endpoints, if the endpoint's relabelings read them. That role is
// the Operator's default, so charts use its labels. Varve reads EndpointSlices, as Kubernetes has deprecated Endpoints.
func (m *monitor) endpointsRules(e endpointSpec) []*relabel.Config {
	reads := slices.ContainsFunc(e.Relabelings, func(r relabelSpec) bool {
		return slices.ContainsFunc(r.SourceLabels, endpointsLabels.MatchString) || endpointsLabels.MatchString(r.Regex+" "+r.TargetLabel)
	})
	if !reads || m.Kind != ServiceMonitor || m.spec.ServiceDiscoveryRole == "EndpointSlice" {
		return nil
	}
	return []*relabel.Config{
		copyLabel(meta+"endpoints_name", metaService),
		copyLabel(meta+"endpoint_ready", meta+"endpointslice_endpoint_conditions_ready"),
		// Kubernetes copies the labels of a Service to its Endpoints.
		mapLabels(meta+"service_(label(?:present)?_.+)", meta+"endpoints_$1"),
		mapLabels(meta+"endpointslice_endpoint_(hostname|node_name)", meta+"endpoint_$1"),
		mapLabels(meta+"endpointslice_(port_name|port_protocol|address_target_kind|address_target_name)", meta+"endpoint_$1"),
	}
}

// ownRules translates relabelings or metricRelabelings.
func (m *monitor) ownRules(path string, written []relabelSpec) ([]*relabel.Config, error) {
	var rules []*relabel.Config
	for i, spec := range written {
		rule, err := m.ownRule(item(path, i), spec)
		if err != nil {
			return nil, err
		}
		rules = append(rules, rule)
	}
	if m.policy.Trusted {
		return rules, nil
	}
	return rules, checkGrowth(path, rules)
}

func (m *monitor) ownRule(path string, spec relabelSpec) (*relabel.Config, error) {
	rule := newRule(relabel.Action(cmp.Or(strings.ToLower(spec.Action), string(relabel.Replace))), spec.SourceLabels...)
	actions := []relabel.Action{
		relabel.Replace, relabel.Keep, relabel.Drop, relabel.KeepEqual, relabel.DropEqual, relabel.HashMod,
		relabel.LabelMap, relabel.LabelDrop, relabel.LabelKeep, relabel.Lowercase, relabel.Uppercase,
	}
	if !slices.Contains(actions, rule.Action) {
		return nil, refuse(path+".action", "is %s, which is no action of a relabel rule", quote(spec.Action))
	}
	if i := slices.Index(spec.SourceLabels, ""); i >= 0 {
		return nil, refuse(item(path+".sourceLabels", i), "is empty")
	}
	rule.TargetLabel = spec.TargetLabel
	rule.Modulus = uint64(spec.Modulus)
	if spec.Separator != nil {
		rule.Separator = *spec.Separator
	}
	if spec.Replacement != nil {
		rule.Replacement = *spec.Replacement
	}
	// Prometheus knows its default pattern by the pointer, and allows no other for some actions.
	if spec.Regex != "" && spec.Regex != rule.Regex.String() {
		pattern, err := m.compile(path+".regex", spec.Regex)
		if err != nil {
			return nil, err
		}
		rule.Regex = pattern
	}
	if err := rule.Validate(cmp.Or(m.policy.Global.MetricNameValidationScheme, model.UTF8Validation)); err != nil {
		return nil, refuse(path, "is invalid: %s", inOperatorWords.Replace(err.Error()))
	}
	return rule, nil
}

// inOperatorWords spells the fields in Prometheus's errors as an object has them.
var inOperatorWords = strings.NewReplacer("target_label", "targetLabel", "source_labels", "sourceLabels")

// compile compiles a pattern that the object's author wrote.
func (m *monitor) compile(path, text string) (relabel.Regexp, error) {
	if !m.policy.Trusted {
		if err := m.patterns.AddPattern(text); err != nil {
			return relabel.Regexp{}, refuse(path, "is too large: in the whole object, %v", err)
		}
	}
	pattern, err := relabel.NewRegexp(text)
	if err != nil {
		return pattern, refuse(path, "is invalid: %.*s", quotedRunesMax, err)
	}
	return pattern, nil
}

func newRule(action relabel.Action, sources ...string) *relabel.Config {
	rule := relabel.DefaultRelabelConfig
	rule.Action = action
	for _, source := range sources {
		rule.SourceLabels = append(rule.SourceLabels, model.LabelName(source))
	}
	return &rule
}

func filter(action relabel.Action, pattern relabel.Regexp, sources ...string) *relabel.Config {
	rule := newRule(action, sources...)
	rule.Regex = pattern
	return rule
}

func setLabel(name, value string) *relabel.Config {
	rule := newRule(relabel.Replace)
	rule.TargetLabel = name
	rule.Replacement = value
	return rule
}

func copyLabel(name, source string) *relabel.Config {
	rule := newRule(relabel.Replace, source)
	rule.TargetLabel = name
	return rule
}

// copyMatch sets a label to the first group of a pattern, if the sources match it.
func copyMatch(name, pattern string, sources ...string) *relabel.Config {
	rule := filter(relabel.Replace, relabel.MustNewRegexp(pattern), sources...)
	rule.TargetLabel = name
	return rule
}

// copyObjectLabel copies a label of the Service or the pod, if that has it. An empty key gives no rule.
func copyObjectLabel(name, object, key string) []*relabel.Config {
	if key == "" {
		return nil
	}
	return []*relabel.Config{copyMatch(name, "(.+)", fmt.Sprintf("%s%s_label_%s", meta, object, strutil.SanitizeLabelName(key)))}
}

func mapLabels(pattern, replacement string) *relabel.Config {
	rule := filter(relabel.LabelMap, relabel.MustNewRegexp(pattern))
	rule.Replacement = replacement
	return rule
}
