package changes

import (
	"math"
	"net"
	"regexp"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/labels"
)

// placesMax bounds each set of a finding's places.
const placesMax = 200

// places are where the series of a finding come from. They link the findings of different jobs.
type places struct {
	pods  map[string]bool // or instances, where there are no pods
	hosts map[string]bool // nodes, or else instances without their ports
	// namespaces has each namespace after its cluster. Series without a namespace count as one more.
	namespaces map[string]bool
}

const namespaceSeparator = "\xff"

func (t *table) places(rows []int32) places {
	p := places{pods: map[string]bool{}, hosts: map[string]bool{}, namespaces: map[string]bool{}}
	for _, r := range rows {
		ls := t.rows[r].labels
		_, pod := firstLabel(ls, podLabels)
		_, host := firstLabel(ls, nodeLabels)
		if host == "" {
			host = ls.Get("instance")
			if name, _, err := net.SplitHostPort(host); err == nil {
				host = name
			}
		}
		addPlace(p.pods, pod)
		addPlace(p.hosts, host)
		addPlace(p.namespaces, ls.Get("cluster")+namespaceSeparator+ls.Get("namespace"))
	}
	return p
}

func addPlace(set map[string]bool, name string) {
	if name != "" && !set[name] && len(set) < placesMax {
		set[strings.Clone(name)] = true
	}
}

// overlap is the part of all names that both sets have.
func overlap(a, b map[string]bool) float64 {
	both := 0
	for name := range a {
		if b[name] {
			both++
		}
	}
	return float64(both) / float64(max(len(a)+len(b)-both, 1))
}

// nearness is 1 for the same pods or the same host, and 0 for places that have nothing in common.
func (p places) nearness(other places) float64 {
	// Any two large services share their hosts.
	return max(overlap(p.pods, other.pods), overlap(p.hosts, other.hosts)/math.Sqrt(float64(max(len(p.hosts), 1))))
}

// oneOf matches some values, each followed by a pattern.
func oneOf(name string, values []string, suffix string) *labels.Matcher {
	if len(values) == 1 && suffix == "" {
		return equal(name, values[0])
	}
	quoted := make([]string, len(values))
	for i, value := range values {
		quoted[i] = regexp.QuoteMeta(strings.ToValidUTF8(value, "\uFFFD")) + suffix
	}
	slices.Sort(quoted)
	return labels.MustNewMatcher(labels.MatchRegexp, name, strings.Join(slices.Compact(quoted), "|"))
}
