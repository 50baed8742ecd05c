package block

import (
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series"
)

func FuzzAUsualLabelSetHasNoFault(f *testing.F) {
	usual := series.AppendLabels(nil, labels.FromStrings("__name__", "up", "job", "node", "le", "5", "pod", "a"))
	if !new(usualCheck).passes(usual) {
		f.Errorf("%s takes the slow check", usual)
	}
	for i := range usual {
		f.Add([]byte(usual), []byte(usual[:i]))
		f.Add([]byte(usual[:i]), append([]byte(usual[:i:i]), "\x011\x01a\x011"...))
	}
	long := "\x80\x01" + strings.Repeat("a", 128)
	for _, odd := range []string{"\x01m\x011\x02le\x011", "\x02le\x011\x02le\x012", "\x00\x011", "\x01a\x00", long} {
		f.Add([]byte(odd), []byte(odd))
	}
	f.Fuzz(func(t *testing.T, first, second []byte) {
		var check usualCheck
		for _, ls := range []series.Labels{first, second} {
			if reason, detail := ls.Fault(); check.passes(ls) && reason != "" {
				t.Errorf("after %q, %q counts as usual: %s", first, []byte(ls), detail)
			}
		}
	})
}
