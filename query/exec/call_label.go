package exec

import (
	"context"
	"fmt"
	"io"
	"regexp"
	"strings"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
)

// makeLabel returns the value that a label gets in a set, and whether it does.
type makeLabel func(ctx context.Context, ls labels.Labels) (value string, ok bool)

// relabel gives series other labels; label sets that become equal are left to
// merge.
type relabel struct {
	Operator
	query   *Query
	prepare func() (makeLabel, error)
	dst     string
}

func newRelabel(q *Query, e *parser.Call, child Operator) *relabel {
	r := &relabel{Operator: child, query: q, dst: text(e.Args[1])}
	if e.Func.Name == "label_join" {
		r.prepare = func() (makeLabel, error) { return joined(e, r.dst) }
	} else {
		r.prepare = func() (makeLabel, error) { return replaced(e, r.dst) }
	}
	return r
}

func (r *relabel) Series(ctx context.Context) ([]Series, error) {
	made, err := r.prepare()
	if err != nil {
		return nil, err
	}
	series, err := r.Operator.Series(ctx)
	out := make([]Series, len(series))
	var maker labelMaker
	for i, s := range series {
		v, ok := made(ctx, s.Labels)
		if err := ended(ctx); err != nil {
			return nil, err
		}
		if ok {
			if err := r.query.grow(s.Labels.Get(r.dst), v); err != nil {
				return nil, err
			}
			s.Labels = maker.with(s.Labels, r.dst, v)
			if err := maker.pay(r.query); err != nil {
				return nil, err
			}
			if r.dst == model.MetricNameLabel {
				s.DropName = false
			}
		}
		out[i] = s
	}
	return out, err
}

// replaced returns what label_replace makes of a label set, and whether it does.
func replaced(e *parser.Call, dst string) (makeLabel, error) {
	replacement, src, expr := text(e.Args[2]), text(e.Args[3]), text(e.Args[4])
	pattern, err := regexp.Compile("^(?s:" + expr + ")$")
	if err != nil {
		return nil, fmt.Errorf("invalid regular expression in label_replace(): %s", expr)
	}
	if !model.UTF8Validation.IsValidLabelName(dst) {
		return nil, fmt.Errorf("invalid destination label name in label_replace(): %s", dst)
	}
	if expr == "(.*)" && replacement == "$1" { // the usual way to copy a label
		return func(_ context.Context, ls labels.Labels) (string, bool) { return ls.Get(src), true }, nil
	}
	type outcome struct {
		value   string
		matches bool
	}
	known := map[string]outcome{}
	return func(ctx context.Context, ls labels.Labels) (string, bool) {
		from := ls.Get(src)
		out, ok := known[from]
		if !ok {
			if at := findSubmatches(ctx, pattern, len(expr), from); at != nil {
				out = outcome{string(pattern.ExpandString(nil, replacement, from, at)), true}
			}
			known[from] = out
		}
		return out.value, out.matches
	}, nil
}

// atOnceMax is how large the product of a text's and a pattern's lengths may be for the
// text to be matched in one go. A pattern of twenty bytes may have a thousand states
// (x{1000}), each of which may cost some 10 ns at each byte: that is within a second.
const atOnceMax = 1 << 16

// findSubmatches is pattern.FindStringSubmatchIndex, and ends soon after ctx: what it
// returns then is void.
func findSubmatches(ctx context.Context, pattern *regexp.Regexp, patternBytes int, text string) []int {
	if len(text)*patternBytes <= atOnceMax {
		return pattern.FindStringSubmatchIndex(text)
	}
	return pattern.FindReaderSubmatchIndex(&watchedText{strings.NewReader(text), ctx.Done()})
}

// watchedText ends early when done is closed.
type watchedText struct {
	*strings.Reader
	done <-chan struct{}
}

// ReadRune implements io.RuneReader.
func (t *watchedText) ReadRune() (r rune, size int, err error) {
	select {
	case <-t.done:
		return 0, 0, io.EOF
	default:
		return t.Reader.ReadRune()
	}
}

// joined returns what label_join makes of a label set.
func joined(e *parser.Call, dst string) (makeLabel, error) {
	separator := text(e.Args[2])
	names := make([]string, len(e.Args)-3)
	for i := range names {
		names[i] = text(e.Args[3+i])
		if !model.UTF8Validation.IsValidLabelName(names[i]) {
			return nil, fmt.Errorf("invalid source label name in label_join(): %s", names[i])
		}
	}
	if !model.UTF8Validation.IsValidLabelName(dst) {
		return nil, fmt.Errorf("invalid destination label name in label_join(): %s", dst)
	}
	values := make([]string, len(names))
	return func(_ context.Context, ls labels.Labels) (string, bool) {
		for i, name := range names {
			values[i] = ls.Get(name)
		}
		return strings.Join(values, separator), true
	}, nil
}
