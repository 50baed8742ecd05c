package index

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
)

// checkTester compares a tester that has its sieve with the matcher.
func checkTester(t *testing.T, pattern string, values ...string) (rejected int) {
	t.Helper()
	for _, kind := range []labels.MatchType{labels.MatchRegexp, labels.MatchNotRegexp} {
		m, err := labels.NewMatcher(kind, "name", pattern)
		if err != nil {
			return 0
		}
		tester := Tester{matcher: m, sieve: newSieve(m)}
		for _, value := range values {
			if got := tester.Matches([]byte(value)); got != m.Matches(value) {
				t.Fatalf("%v on %q: got %v", m, value, got)
			}
			if tester.sieve != nil && !tester.sieve.passes([]byte(value)) {
				rejected++
			}
		}
	}
	return rejected
}

var sieveLetters = []string{"a", "A", "b", "k", "K", "\u212a", "s", "S", "\u017f", "1", "é", "É", "\ufb01", "f", "i", "\n", "@", "`"}

func randomPattern(r *rand.Rand, depth int) string {
	var b strings.Builder
	for range 1 + r.IntN(4) {
		switch n := r.IntN(12); {
		case n < 6:
			b.WriteString(sieveLetters[r.IntN(len(sieveLetters))])
		case n < 9 || depth == 0:
			atoms := []string{".*", ".*", ".+", ".", "[a-b]", "[ks]", "[^a]", `\d`, `\w`, "(?i)", "^", "$", `\b`, "[\u212a\u017f]"}
			b.WriteString(atoms[r.IntN(len(atoms))])
		default:
			b.WriteString([]string{"(", "(?:", "(?i:"}[r.IntN(3)] + randomPattern(r, depth-1))
			for range r.IntN(3) {
				b.WriteString("|" + randomPattern(r, depth-1))
			}
			b.WriteString(")")
		}
		if r.IntN(6) == 0 {
			b.WriteString([]string{"?", "*", "+", "{2}", "{0,2}", "{1,2}", "{0}"}[r.IntN(7)])
		}
	}
	return b.String()
}

//test:unraced
func TestTesterEqualsMatcher(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 9))
	values := []string{"", "\xff", "a\xffk"}
	for _, a := range sieveLetters {
		for _, b := range sieveLetters {
			values = append(values, a+b, a+b+sieveLetters[r.IntN(9)], b+a+b+a)
		}
		values = append(values, a)
	}
	for _, value := range values[:len(values)/2] { // long enough for the probe
		values = append(values, strings.Repeat("-", r.IntN(20))+values[r.IntN(len(values))]+value+strings.Repeat("-", r.IntN(2)*r.IntN(9)))
	}
	rejected := 0
	for range 400 {
		pattern := []string{"", "(?i)", "(?i).*", ".*"}[r.IntN(4)] + randomPattern(r, 2) + []string{"", ".*"}[r.IntN(2)]
		rejected += checkTester(t, pattern, values...)
	}
	if rejected < 50*len(values) {
		t.Errorf("the sieves rejected only %d values", rejected)
	}
}

func TestSieveRejects(t *testing.T) {
	for pattern, value := range map[string]string{
		"(?i).*ABC1.*":            "/api/abc2/bc1",
		"(?i).*(users|tasks).*":   "/api/user/task",
		"/api/.*[0-9]{3}a.*ff":    "/api/12a3ff",
		".*(ab)+x.{2}(cd|ef|g).*": "abx--ce",
	} {
		if checkTester(t, pattern, value) == 0 {
			t.Errorf("%q passes the sieve of %s", value, pattern)
		}
	}
}

func FuzzTester(f *testing.F) {
	f.Add("(?i).*kiss.*", "\u212ai\u017fS")
	f.Add("(?i).*\u212a[\u017f1].*", "ks")
	f.Add("x(?:(?i:a)|b)", "xB")
	f.Add("a.*a", "a")
	f.Add(".*abcdefghijklmnop[0-9]{20}(one|two|three|four|five|six|seven|eight|nine)", "abcdefghijklmnop01234567890123456789nine")
	f.Fuzz(func(t *testing.T, pattern, value string) { checkTester(t, pattern, value) })
}
