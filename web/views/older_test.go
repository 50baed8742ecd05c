package views

import (
	"strings"
	"testing"
)

func TestPanelsBesideAPlaceholderAreReadAndStoredPlainly(t *testing.T) {
	const panels = `[{"queries":["up"],"min_interval":"1m"},{"queries":["down"]}]`
	const rest = `,"panels":[{"title":"placeholder","queries":["NaN"],"show":"table"}],"version":7}`
	key := rowKey(3, "a")
	for _, begin := range []string{`{"newer_panels":`, `{"newer_panels":null,"panels_after_0_7":`} {
		row := []byte("\x01" + begin + panels + rest)
		v, err := decode(key, row)
		if err != nil || len(v.Panels) != 2 || v.Panels[0].MinInterval != "1m" || summarize(key, row).Panels != 2 {
			t.Fatalf("%s: got %+v, %v", begin, v, err)
		}
		row, err = encode(v)
		if err != nil || strings.Count(string(row), "panels") != 1 || strings.Contains(string(row), "NaN") {
			t.Errorf("%s: stored again as %s, %v", begin, row, err)
		}
	}
}
