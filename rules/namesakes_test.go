package rules

import "testing"

func TestTheSecondValueOfASeriesGetsAWarning(t *testing.T) {
	for _, group := range []string{"g", "g, catch_up: true"} {
		simulate(t, func(t *testing.T, n *node) {
			must(t, n.put(Edit{}, group, `{record: r, expr: time()}, {record: r, expr: time()},
  {record: r, expr: '1', labels: {a: b}}, {record: r, expr: '1'}`))
			n.wait(2)
			for i, r := range n.groups()[0].Rules {
				if (len(r.Warnings) > 0) != (i == 3) {
					t.Errorf("%s: rule %d has the warnings %q", group, i, r.Warnings)
				}
			}
		})
	}
}
