package definition

import (
	"fmt"
	"strings"
	"testing"
)

func TestKeysOfVmalert(t *testing.T) {
	const clean = "1 [] []"
	for _, c := range []struct{ group, rule, want string }{
		{"params: {}, headers: [], type: prometheus, concurrency: 2, catch_up: true", "debug: true, update_entries_limit: 5", clean},
		{"params: {extra_label: [a=b]}", "", "write its filters into the selectors"},
		{"type: graphite", "", "keep rules for Graphite"},
		{"eval_delay: 30s", "", "use query_offset"},
		{"params: {}, intervall: 1m", "", "field intervall not found"},
		{"params: {}", "params: {a: b}", "field params not found"},
		{"params: {}", "for: 1m", "invalid field 'for'"},
		{"limit: 1", "labels: {env: '%{ENV}'}", "1 [] [line 2 has text of the form %{NAME},"},
		{"limit: 1", "labels: {used: '90%{{ $value }}'}", clean},
	} {
		text := fmt.Sprintf("groups: # %%{A}\n- {name: g, %s, rules: [{record: r, expr: up, %s}]}", c.group, c.rule)
		f := Parser{}.File("rules.yml", []byte(text))
		if got := fmt.Sprint(len(f.Groups), f.Errors, f.Warnings); !strings.Contains(got, c.want) {
			t.Errorf("%s: %s, want %s", text, got, c.want)
		}
	}
}

func TestASingleGroupMayHaveTheKeysOfVmalert(t *testing.T) {
	for keys, want := range map[string]string{
		"concurrency: 2, type: prometheus, params: {}": "1 <nil>",
		"tenant: shop":                        "it is a key of vmalert: remove it",
		"concurrency: 2, intervall: 1m":       "field intervall not found",
		"concurrency: 2, source_tenants: [a]": "source_tenants is not supported",
	} {
		g, err := Parser{}.Group("n", fmt.Appendf(nil, "{name: g, %s, rules: [{record: r, expr: up, debug: true}]}", keys))
		if got := fmt.Sprint(len(g.Rules), err); !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", keys, got, want)
		}
	}
}

func TestThePlaceholderWarningQuotesNoPassword(t *testing.T) {
	if got := PlaceholderWarning([]byte("password: a%{secret}b")); !strings.HasPrefix(got, "line 1 ") || strings.Contains(got, "secret") {
		t.Errorf("the warning is %q", got)
	}
}
