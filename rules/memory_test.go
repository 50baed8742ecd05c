package rules

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"

	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/internal/memory"
)

// withMemory runs a test on a node whose requests share limit bytes.
func withMemory(t *testing.T, limit int64, test func(t *testing.T, n *node, budget *memory.Budget)) {
	bubble.Test(t, func(t *testing.T) {
		n, budget := newNode(t), memory.New(limit, memory.Options{Pool: memory.NewPool(4 * limit)})
		n.options.Memory = budget.Use("alerts")
		n.start()
		test(t, n, budget)
	})
}

// manyAlerts returns a rule with so many alerts.
func manyAlerts(count int, annotations string) string {
	var parts []string
	for i := range count {
		parts = append(parts, fmt.Sprintf(`label_replace(vector(1), "i", "%d", "", "")`, i))
	}
	return fmt.Sprintf("{alert: Many, expr: '%s', annotations: {%s}}", strings.Join(parts, " or "), annotations)
}

//test:unraced
func TestAlertsOfARoundShareOneBudget(t *testing.T) {
	var fields []string
	for i := range 10 {
		fields = append(fields, fmt.Sprintf(`a%d: '{{ printf "%%50000d" 1 }}'`, i))
	}
	for _, annotations := range []string{"a: " + strings.Repeat("x", 500_000), strings.Join(fields, ", ")} {
		withMemory(t, 16<<20, func(t *testing.T, n *node, budget *memory.Budget) {
			n.define(manyAlerts(20, annotations) + ", {alert: Small, expr: vector(1)}")
			n.expect(1, "firing", "firing")
			if got := n.groups()[0].Rules[0].LastError; !strings.Contains(got, "more than 4 MiB") || !strings.Contains(got, "storage.memory") {
				t.Errorf("the large rule ends with %q", got)
			}
			// Above half of the share, a rule still runs round after round.
			n.define(manyAlerts(6, annotations))
			n.wait(3)
			if r := n.groups()[0].Rules[0]; r.LastError != "" || n.env.account.pinned.Bytes() < 3_000_000 {
				t.Errorf("error %q, %+v", r.LastError, budget.Held())
			}
			if n.stop(); budget.Held()[0].Bytes != 0 || n.env.account.pinned.Bytes() != 0 {
				t.Errorf("after the stop: %+v", budget.Held())
			}
		})
	}
}

//test:unraced
func TestTheErrorSaysHowLongDeletedRulesHoldMemory(t *testing.T) {
	withMemory(t, 16<<20, func(t *testing.T, n *node, _ *memory.Budget) {
		large := manyAlerts(6, "a: "+strings.Repeat("x", 500_000))
		n.define(large)
		n.wait(2)
		n.define(strings.Replace(large, "Many", "Other", 1))
		n.wait(5)
		if got := n.groups()[0].Rules[0].LastError; !strings.Contains(got, "deleted rules, count for 15 minutes") {
			t.Errorf("the new rule ends with %q", got)
		}
		n.wait(16)
		if got := n.groups()[0].Rules[0].LastError; got != "" {
			t.Errorf("after that time: %q", got)
		}
	})
}

//test:unraced
func TestStoredAlertsDoNotOutgrowASmallerNode(t *testing.T) {
	withMemory(t, 1<<30, func(t *testing.T, n *node, _ *memory.Budget) {
		n.define(manyAlerts(20, "a: "+strings.Repeat("x", 500_000)))
		n.wait(1)
		n.stop()
		small := memory.New(4<<20, memory.Options{Pool: memory.NewPool(16 << 20)})
		n.options.Memory = small.Use("alerts")
		n.start()
		n.wait(1)
		if alerts, peak := n.groups()[0].Alerts(), small.Held()[0].Peak+n.env.account.pinned.Bytes(); len(alerts) != 20 || peak > 3<<20 {
			t.Errorf("%d alerts took %d bytes", len(alerts), peak)
		}
	})
}

//test:unraced
func TestLargeDefinitionsAreRefused(t *testing.T) {
	mapping := func(count int) string {
		var text strings.Builder
		for i := range count {
			fmt.Fprintf(&text, "l%d: v, ", i)
		}
		return "{" + text.String() + "}"
	}
	withMemory(t, 8<<20, func(t *testing.T, n *node, _ *memory.Budget) {
		large := "{alert: A, expr: up, annotations: {a: " + strings.Repeat("x", 600_000) + "}}"
		n.define(large)
		n.define(large)
		for rules, want := range map[string]string{
			large: "more than 1 MiB of text",
			"{alert: A, expr: up, labels: " + mapping(10_000) + "}":                                                  "has 10000 keys",
			"{alert: A, expr: up, labels: &l " + mapping(3000) + "}" + strings.Repeat(", {alert: B, labels: *l}", 3): "too many large mappings",
		} {
			if err := n.put(Edit{}, "other", rules); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), want) {
				t.Errorf("got %.200v, want %q", err, want)
			}
		}
	})
}

//test:unraced
func TestPatternsOfTemplatesAreBounded(t *testing.T) {
	costly := strings.Repeat("(.*0){900}", 10) + "b"
	for _, bounded := range []bool{false, true} {
		for text, want := range map[string]string{
			`{{ match "` + costly + `" (printf "%0900000d" 0) }}`:           "steps in this text",
			`{{ reReplaceAll "` + costly + `" "" (printf "%0900000d" 0) }}`: "steps in this text",
			`{{ reReplaceAll "0" "" (printf "%0900000d" 0) }}`:              "steps in this text",
			`{{ match "` + strings.Repeat("a{1000}", 101) + `" "" }}`:       "100000 instructions",
			`{{ match "0+1$" (printf "%0900000d" 1) }}`:                     "true",
		} {
			if got, _ := expandForTwo(t, text, bounded); !strings.Contains(got[0], want) {
				t.Errorf("%.60s: %.300q", text, got[0])
			}
		}
	}
}

func TestALongMatchEndsWithItsTemplate(t *testing.T) {
	checks := 0
	p := patterns{interrupted: func() error {
		if checks++; checks > 3 {
			return context.Canceled
		}
		return nil
	}}
	if _, err := p.match("(.*0){500}b", strings.Repeat("0", 500_000)); !errors.Is(err, context.Canceled) || checks > 6 {
		t.Errorf("%v after %d checks", err, checks)
	}
}

func TestTemplatesEndWhenTheirGroupIsRemoved(t *testing.T) {
	e := expansion{group: &Group{plan: newPlan(nil, &Settings{})}, alert: "A", samples: promql.Vector{{}}}
	e.group.wanted.Store(e.group.plan)
	if e.fields(t.Context(), newFields(labels.FromStrings("f", "{{ print 1 }}"), true)); !errors.Is(e.err, errGroupRemoved) {
		t.Errorf("the expansion ends with %v", e.err)
	}
}
