package api

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
)

//test:unraced
func TestLargeQueriesAreExplainedWithinBounds(t *testing.T) {
	s := explaining(t)
	explain := func(text string) reply {
		return s.do(t, http.MethodPost, "/api/v1/query_explain", "query="+url.QueryEscape(text))
	}
	long := `m_total{h="` + strings.Repeat("x", 200_000) + `"}`
	if got := explain(strings.Repeat("abs(", 100) + long + strings.Repeat(")", 100)); !strings.Contains(string(got.body), "exceeds 16 MiB") {
		t.Errorf("a long and deep query: %.200s", got.body)
	}
	for count, propagated := range map[int]bool{3: true, 300: false} {
		matchers := make([]string, count)
		for i := range matchers {
			matchers[i] = fmt.Sprintf(`l%d="x"`, i)
		}
		got := explain("m_total{" + strings.Join(matchers, ",") + "} and other")
		if text := string(got.body); !strings.Contains(text, "success") || strings.Contains(text, " for other") != propagated {
			t.Errorf("%d matchers: %.200s", count, text)
		}
	}
}
