package api

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/query"
)

func parsed(t *testing.T, text string) parser.Expr {
	t.Helper()
	expr, err := query.New(query.Options{}).Parse(text)
	if err != nil {
		t.Fatalf("%.200s: %v", text, err)
	}
	return expr
}

func TestLayoutIsThatOfPrometheus(t *testing.T) {
	random := rand.New(rand.NewPCG(5, 7))
	forms := []string{
		"(%s)", "-(%s)", "sum by (a) (%s)", "topk(3, %s)", "max_over_time((%s)[5m:1m] offset 1h)", "clamp(%s, 1, 2)",
		"(%s) / on (a) group_left (b) (%s)", "(%s) or (%s)", "quantile(scalar(%s), %s)", `label_join(%s, "a", "b", "c")`,
	}
	var build func(depth int) string
	build = func(depth int) string {
		if depth == 0 {
			return fmt.Sprintf(`rate(up{a="%s"}[1m])`, strings.Repeat("x", random.IntN(110)))
		}
		form := forms[random.IntN(len(forms))]
		operands := make([]any, strings.Count(form, "%s"))
		for i := range operands {
			operands[i] = build(random.IntN(depth))
		}
		return fmt.Sprintf(form, operands...)
	}
	for range 500 {
		text := build(6)
		if got, err := layOut(parsed(t, text), t.Context().Err); err != nil || got != parsed(t, text).Pretty(0) {
			t.Fatalf("%s:\n%s\n%v", text, got, err)
		}
	}
}

func TestLayoutEndsWithItsRequestAndAtItsLimit(t *testing.T) {
	nested := func(inner string) parser.Expr {
		return parsed(t, strings.Repeat("(", 900)+inner+strings.Repeat(")", 900))
	}
	asked := 0
	gone := func() error { asked++; return context.Canceled }
	if _, err := layOut(nested("up"), gone); !errors.Is(err, context.Canceled) || asked != 1 {
		t.Errorf("asked %d times: %v", asked, err)
	}
	_, err := layOut(nested(`label_join(up, "a", "b"`+strings.Repeat(`, "c"`, 10_000)+")"), t.Context().Err)
	if err == nil || !strings.Contains(err.Error(), "exceeds 8 MiB") {
		t.Errorf("got %v", err)
	}
}

func TestRelabelStepsEndWithTheirRequest(t *testing.T) {
	ctx, end := context.WithCancel(t.Context())
	end()
	if _, err := stepsOf(ctx, []*relabel.Config{&relabel.DefaultRelabelConfig}, labels.EmptyLabels()); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}
