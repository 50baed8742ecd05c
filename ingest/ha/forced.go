package ha

import (
	"cmp"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/labels"
)

// forced has the labels that the door has set on all series of a request, as the name of a pair spells them. Senders with
// different forced labels write different series. So they share neither an election nor a roster, even if their pair
// labels are equal. The zero value is that of a request without such labels.
type forced struct {
	cluster, prometheus string // if they are the default pair labels
	others              string // those that are no pair labels; they end the name of a pair
}

func (t *Tracker) forcedOf(set []labels.Label) (f forced) {
	for _, l := range set {
		text := labels.MustNewMatcher(labels.MatchEqual, l.Name, l.Value).String()
		switch {
		case l.Value == "", l.Name == t.options.ReplicaLabel: // A sender may name its replica in its URL.
		case !slices.Contains(t.options.PairLabels, l.Name):
			f.others = joinLabels(f.others, text)
		case !t.defaultLabels(): // The Divider puts the label into the name, and no roster changes that name.
		case l.Name == "cluster":
			f.cluster = text
		default:
			f.prometheus = text
		}
	}
	return f
}

func joinLabels(a, b string) string {
	if a == "" || b == "" {
		return a + b
	}
	return a + ", " + b
}

// qualify returns the name under which a pair of a Divider or a roster is elected.
func (f forced) qualify(pair string) string {
	if f.cluster != "" || f.prometheus != "" { // A roster may have left out the label as an exporter's.
		cluster, prometheus, _ := labelsOf(pair)
		pair = "{" + joinLabels(cmp.Or(f.cluster, cluster), cmp.Or(f.prometheus, prometheus)) + "}"
	}
	if f.others == "" {
		return pair
	}
	return strings.TrimSuffix(pair, "}") + ", " + f.others + "}"
}

// inRoster returns the name that a roster has for a result of qualify.
func (f forced) inRoster(pair string) string {
	if f.others == "" {
		return pair
	}
	return strings.TrimSuffix(pair, ", "+f.others+"}") + "}"
}

// own returns the stored pairs that senders with these labels can have made, under their names in a roster.
func (f forced) own(stored []Pair) (own []Pair) {
	for _, p := range stored {
		cluster, prometheus, others := labelsOf(p.Labels)
		if others == f.others && cmp.Or(f.cluster, cluster) == cluster && cmp.Or(f.prometheus, prometheus) == prometheus {
			p.Labels = f.inRoster(p.Labels)
			own = append(own, p)
		}
	}
	return own
}
