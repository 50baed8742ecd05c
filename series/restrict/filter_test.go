package restrict

import (
	"fmt"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
)

func TestParseGivesOneText(t *testing.T) {
	for given, want := range map[string]string{
		`{b="2",a="1",a="1"}`:         `{a="1",b="2"}`,
		`{t="b"};{t="a.*"};{t="b"}`:   `{t=~"a\\.\\*|b"}`,
		`{t="a",e="p"};{t="b",e="p"}`: `{e="p",t=~"a|b"}`,
		`{t="a",e="p"};{t="b",e="q"}`: `{e="p",t="a"} or {e="q",t="b"}`,
		`{t!="a"};{t!="b"};up`:        `{__name__="up"} or {t!="a"} or {t!="b"}`,
		`{t="a"};{}`:                  ``,
	} {
		if f, err := Parse(strings.Split(given, ";")...); err != nil || f.String() != want {
			t.Errorf("%s gives %s, %v; want %s", given, f, err, want)
		}
	}
}

func TestLimits(t *testing.T) {
	var values, names []string
	for i := range AlternativesMax + 1 {
		values = append(values, fmt.Sprintf(`{t="%d"}`, i))
		names = append(names, fmt.Sprintf(`{t%d="a"}`, i))
	}
	if f, err := Parse(values...); err != nil || len(f.Alternatives()) != 1 {
		t.Errorf("values of one label give %s, %v", f, err)
	}
	wide := strings.ReplaceAll(strings.Join(names, ""), "}{", ",")
	for _, bad := range [][]string{nil, {""}, {`{t=`}, {`{""="a"}`}, names, {wide}} {
		if f, err := Parse(bad...); err == nil {
			t.Errorf("%q gives %s", bad, f)
		}
	}
}

// Values stay literal through folding, And, printing and parsing.
func FuzzValuesStayLiteral(f *testing.F) {
	f.Add("a", "b", "b")
	f.Add(".*", `"}`, "x")
	f.Add("a|b", "c", "a")
	f.Add("\xff", "\ufffd", "\xfe")
	f.Add("", "a\n", "")
	f.Fuzz(func(t *testing.T, a, b, value string) {
		must := func(f *Filter, err error) *Filter {
			if err != nil {
				t.Fatal(err)
			}
			return f
		}
		is := func(v string) []*labels.Matcher {
			return []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "t.x", v)}
		}
		both := must(must(New(is(a), is(b))).And(must(Parse(`{e="p"}`, `{j="n"}`))))
		for _, f := range []*Filter{both, must(Parse(both.Selectors()...))} {
			allowed := f.Matches(labels.FromStrings("t.x", value, "j", "n"))
			if allowed != (value == a || value == b) || f.Matches(labels.FromStrings("t.x", value)) {
				t.Errorf("%s judges %q wrongly", f, value)
			}
		}
	})
}
