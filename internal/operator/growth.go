package operator

import (
	"regexp"
	"regexp/syntax"
	"strings"

	"github.com/prometheus/prometheus/model/relabel"
)

// Relabeling runs for each target and each new series, and no budget of memory covers it. Thirty rules that each
// double a label would need gigabytes. So a confined monitor is refused by a bound on what its rules can produce.
const (
	// specBytesMax bounds a monitor's text, parts of which each job and each target repeat.
	specBytesMax = 128 << 10
	// termsMax bounds each list that becomes rules of a job.
	termsMax = 200
	// labelMapsMax bounds the labelmap rules of one list. Each can double the number of labels.
	labelMapsMax = 6
	// growthMax bounds how many times longer than the longest input a label can become.
	growthMax = 1000
	// inputBytes is the length of an input, against which a replacement's own text is weighed.
	inputBytes = 100
)

// checkSize bounds the text of a confined monitor, and its lists that become rules of each job.
func (m *monitor) checkSize(specBytes int) error {
	const tooLong = "has more than %d entries: %s"
	switch {
	case m.policy.Trusted:
	case specBytes > specBytesMax:
		return refuse("spec", "has more than %d KiB: %s", specBytesMax>>10, needsTrust)
	case len(m.spec.Selector.MatchLabels)+len(m.spec.Selector.MatchExpressions) > termsMax:
		return refuse("spec.selector", tooLong, termsMax, needsTrust)
	case len(m.spec.TargetLabels) > termsMax:
		return refuse("spec.targetLabels", tooLong, termsMax, needsTrust)
	case len(m.spec.PodTargetLabels) > termsMax:
		return refuse("spec.podTargetLabels", tooLong, termsMax, needsTrust)
	}
	return nil
}

// checkGrowth refuses a list of rules that can blow up the labels. Lengths are multiples of the longest input.
func checkGrowth(path string, rules []*relabel.Config) error {
	if len(rules) > termsMax {
		return refuse(path, "has more than %d rules: %s", termsMax, needsTrust)
	}
	written := map[string]float64{}
	anyValue := 1.0 // bounds a label that is not in written
	longest := 1.0  // bounds all values
	anyName := 1.0  // bounds all names
	labelMaps := 0
	for i, rule := range rules {
		joined := 0.0
		for _, source := range rule.SourceLabels {
			joined += max(written[string(source)], anyValue) + float64(len(rule.Separator))/inputBytes
		}
		value := joined
		switch rule.Action {
		case relabel.Replace:
			value = expanded(rule, rule.Replacement, joined)
			anyName = max(anyName, expanded(rule, rule.TargetLabel, joined))
			if strings.Contains(rule.TargetLabel, "$") {
				anyValue = max(anyValue, value)
			}
			written[rule.TargetLabel] = max(written[rule.TargetLabel], value)
		case relabel.Lowercase, relabel.Uppercase:
			written[rule.TargetLabel] = max(written[rule.TargetLabel], value)
		case relabel.LabelMap:
			labelMaps++
			anyName = max(anyName, expanded(rule, rule.Replacement, anyName))
			anyValue = longest
		}
		longest = max(longest, value)
		if labelMaps > labelMapsMax {
			return refuse(path, "has more than %d rules with the action labelmap: %s", labelMapsMax, needsTrust)
		}
		if max(longest, anyName) > growthMax {
			return refuse(item(path, i), "can make a label over %d times as long as its sources: %s", growthMax, needsTrust)
		}
	}
	return nil
}

// groupReference matches $1, ${1} and $name in a replacement, and the escaped dollar sign.
var groupReference = regexp.MustCompile(`\$(?:\$|\{([\pL\p{Nd}_]+)\}|([\pL\p{Nd}_]+))`)

// expanded bounds the length of a template whose groups come from a text of that length.
func expanded(rule *relabel.Config, template string, length float64) float64 {
	references := groupReference.FindAllStringSubmatch(template, -1)
	copies := len(references)
	if copies > 1 && areDisjoint(rule.Regex, references) {
		copies = 1
	}
	return float64(copies)*length + float64(len(template))/inputBytes
}

// areDisjoint reports whether the references name different parts of the matched text, as those of "$1/id/$2" mostly do.
func areDisjoint(pattern relabel.Regexp, references [][]string) bool {
	seen := map[string]bool{}
	for _, reference := range references {
		group := reference[1] + reference[2]
		// $0 is the whole text, and a name can be a second way to refer to a numbered group.
		if seen[group] || len(group) != 1 || group < "1" || group > "9" {
			return false
		}
		seen[group] = true
	}
	tree, err := syntax.Parse(pattern.Regexp.String(), syntax.Perl)
	return err == nil && !nestsGroups(tree, false)
}

func nestsGroups(node *syntax.Regexp, inGroup bool) bool {
	isGroup := node.Op == syntax.OpCapture
	if isGroup && inGroup {
		return true
	}
	for _, child := range node.Sub {
		if nestsGroups(child, inGroup || isGroup) {
			return true
		}
	}
	return false
}
