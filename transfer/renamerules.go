package transfer

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"
	"go.yaml.in/yaml/v2"

	"github.com/varve-db/varve/internal/intake"
)

// RenameRules are Prometheus's relabelling rules.
type RenameRules []*relabel.Config

// ParseRenameRules reads a list of rules in YAML. The list may stand under one of the keys that a configuration has for it.
func ParseRenameRules(text []byte) (rules RenameRules, err error) {
	if err := intake.SecondDocument(text); err != nil {
		return nil, err
	}
	if yaml.Unmarshal(text, new([]any)) == nil {
		err = yaml.UnmarshalStrict(text, &rules)
	} else {
		type keyed struct {
			Target RenameRules `yaml:"relabel_configs"`
			Metric RenameRules `yaml:"metric_relabel_configs"`
			Write  RenameRules `yaml:"write_relabel_configs"`
		}
		var file keyed
		err = yaml.UnmarshalStrict(text, &file)
		rules = slices.Concat(file.Target, file.Metric, file.Write)
	}
	if err != nil {
		return nil, intake.ExplainYAML(text, err)
	}
	if len(rules) == 0 || slices.Contains(rules, nil) {
		return nil, errors.New("the file has no rules, or an empty one")
	}
	for i, rule := range rules {
		if err := rule.Validate(model.UTF8Validation); err != nil {
			return nil, fmt.Errorf("rule %d: %w", i+1, err)
		}
	}
	return rules, nil
}

// Set adds a rule for NAME=VALUE. An empty value removes the label.
func (r RenameRules) Set(text string) (RenameRules, error) {
	name, value, found := strings.Cut(text, "=")
	if !found {
		return nil, fmt.Errorf("%q is not NAME=VALUE", text)
	}
	rule := relabel.DefaultRelabelConfig
	rule.TargetLabel = name
	rule.Replacement = strings.ReplaceAll(value, "$", "$$")
	return append(r, &rule), rule.Validate(model.UTF8Validation)
}

// apply returns the new labels of a series. A series that the rules drop keeps its labels: a rename deletes no history.
func (r RenameRules) apply(ls labels.Labels) labels.Labels {
	builder := labels.NewBuilder(ls)
	if !relabel.ProcessBuilder(builder, r...) {
		return ls
	}
	builder.Range(func(l labels.Label) {
		if strings.HasPrefix(l.Name, "__tmp") && !ls.Has(l.Name) {
			builder.Del(l.Name)
		}
	})
	return builder.Labels()
}
