package why

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
)

func holdsNumber(label string) bool {
	return label == model.BucketLabel || label == model.QuantileLabel
}

// namesHost reports whether similar values of a label are likely to be different machines.
func namesHost(label string) bool {
	return slices.ContainsFunc([]string{"instance", "host", "node", "pod", "server"}, func(word string) bool {
		return strings.Contains(label, word)
	})
}

// numbers adds a finding if a selector's series spell its bucket or quantile in another way.
func (s *search) numbers(ctx context.Context, n *parser.VectorSelector, in span) (found bool) {
	i := slices.IndexFunc(n.LabelMatchers, func(m *labels.Matcher) bool {
		return holdsNumber(m.Name) && (m.Type == labels.MatchEqual || m.Type == labels.MatchRegexp)
	})
	if i < 0 {
		return false
	}
	m := n.LabelMatchers[i]
	asked := []string{m.Value}
	if m.Type == labels.MatchRegexp {
		asked = strings.Split(strings.ReplaceAll(m.Value, `\`, ""), "|")
	}
	wanted := map[float64]bool{}
	for _, text := range asked {
		f, err := strconv.ParseFloat(text, 64)
		if err != nil {
			return false
		}
		wanted[f] = true
	}
	values := slices.DeleteFunc(s.list(ctx, in, m.Name, replaced(n, m, nil).LabelMatchers), func(value string) bool {
		f, err := strconv.ParseFloat(value, 64)
		return err != nil || !wanted[f] || m.Matches(value)
	})
	by, err := anyOf(m.Name, values)
	if len(values) == 0 || err != nil {
		return false
	}
	e := &emptySelector{search: s, node: n}
	text := fmt.Sprintf("%s compares text, not numbers. The series have %s.", code(m.String()), some(values, strconv.Quote))
	e.report(KindValue, text, e.use(m, by.Type, by.Name, by.Value))
	return true
}

// respellings returns the values that are the matcher's own in another case, with a port or without a slip.
func respellings(m *labels.Matcher, values []string) []string {
	return slices.DeleteFunc(slices.Clone(values), func(value string) bool {
		if host, _, err := net.SplitHostPort(value); err == nil && host == m.Value {
			return false
		}
		return !strings.EqualFold(value, strings.TrimSpace(m.Value)) && (namesHost(m.Name) || !slip(m.Value, value))
	})
}

// slipLengthMin is the length of the shortest value in which a slip is recognized.
const slipLengthMin = 4

// slip reports whether two texts differ by two swapped letters, a doubled letter, or a letter left out
// inside a word. A replaced or appended character is how names such as zone-a and zone-b differ.
func slip(a, b string) bool {
	if len(a) > len(b) {
		a, b = b, a
	}
	i := 0
	for i < len(a) && a[i] == b[i] {
		i++
	}
	letter := func(at int) bool {
		return at >= 0 && at < len(b) && b[at] < unicode.MaxASCII && unicode.IsLetter(rune(b[at]))
	}
	switch {
	case len(a) < slipLengthMin || !letter(i-1) || !letter(i):
		return false
	case len(a) == len(b):
		return letter(i+1) && a[i] == b[i+1] && a[i+1] == b[i] && a[i+2:] == b[i+2:]
	}
	return a[i:] == b[i+1:] && (b[i] == b[i-1] || letter(i+1))
}

// digits returns what tells node_load1 from node_load5.
func digits(name string) string {
	return strings.Join(strings.FieldsFunc(name, func(r rune) bool { return !unicode.IsDigit(r) }), " ")
}
