package operator

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"
)

// addRules translates a PrometheusRule.
func (r *Result) addRules(text json.RawMessage) error {
	var spec rulesSpec
	if err := decodeSpec(r.Kind, text, &spec); err != nil {
		return err
	}
	names := map[string]bool{}
	for i, group := range spec.Groups {
		path := item("spec.groups", i)
		if group.Name == "" || names[group.Name] {
			return refuse(path+".name", "must be set, and differ from the names of the other groups")
		}
		names[group.Name] = true
		spec.Groups[i].PartialResponseStrategy = ""
		// A group without rules still takes a turn in the schedule.
		r.Usage.Rules += max(len(group.Rules), 1)
		if r.policy.Trusted {
			continue
		}
		if err := r.confineGroup(path, group); err != nil {
			return err
		}
	}
	if err := r.Fits(Usage{}); err != nil {
		return err
	}
	file, err := spec.ruleFile()
	if err != nil {
		return refuse("spec", "cannot be written as a rule file: %v", err)
	}
	r.RuleFile = file
	return nil
}

// notInYAML matches the characters that JSON leaves as they are, but YAML refuses or reads as a line break.
var notInYAML = regexp.MustCompile(`[\x{7f}-\x{9f}\x{feff}\x{fffe}\x{ffff}]`)

// ruleFile writes JSON, which is YAML too. Its strings are always quoted, so each text stays as it is.
func (spec rulesSpec) ruleFile() ([]byte, error) {
	file, err := json.Marshal(spec)
	return notInYAML.ReplaceAllFunc(file, func(character []byte) []byte {
		code, _ := utf8.DecodeRune(character)
		return fmt.Appendf(nil, `\u%04x`, code)
	}), err
}

// confineGroup refuses what would change the built-in alerts, and gives the group's alerts their namespace.
func (r *Result) confineGroup(path string, group groupSpec) error {
	if strings.HasPrefix(group.Name, builtinPrefix) {
		return refuse(path+".name", "begins with %s, and so would replace a built-in alert: %s", quote(builtinPrefix), needsTrust)
	}
	if err := r.policy.checkInterval(path+".interval", group.Interval); err != nil {
		return err
	}
	for i := range group.Rules {
		rule := &group.Rules[i]
		if reservedMetrics.MatchString(rule.Record) {
			return refuse(item(path+".rules", i)+".record", "writes %s, which is Varve's own: %s", quote(rule.Record), needsTrust)
		}
		// A recording keeps its labels, or the rules that join it would match nothing.
		if rule.Alert != "" {
			rule.defaultNamespace(r.Namespace, group.Labels)
		}
	}
	return nil
}

// copiesLabel matches a template that only copies a label of the alert's series.
var copiesLabel = regexp.MustCompile(`^\{\{-?\s*((?:\$labels|\.Labels)\.\w+)\s*-?\}\}$`)

// defaultNamespace gives an alert the namespace, if neither its series nor its labels name one.
func (rule *ruleSpec) defaultNamespace(namespace string, groupLabels map[string]string) {
	written, isSet := rule.Labels[namespaceLabel]
	if !isSet {
		written = groupLabels[namespaceLabel]
	}
	source := "$labels." + namespaceLabel
	if match := copiesLabel.FindStringSubmatch(written); match != nil {
		source = match[1]
	} else if written != "" {
		return
	}
	if rule.Labels == nil {
		rule.Labels = map[string]string{}
	}
	rule.Labels[namespaceLabel] = fmt.Sprintf("{{ or %s %q }}", source, namespace)
}
