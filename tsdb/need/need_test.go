package need

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/tsdb/block"
)

func parseWidths(t *testing.T, text string) (all []time.Duration) {
	for _, word := range strings.Fields(text) {
		width, err := time.ParseDuration(strings.TrimRight(word, "+-"))
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, width)
	}
	return all
}

// parsePiece reads widths. Windows with + also have a series whose samples are gone, and those with - lack the samples.
func parsePiece(t *testing.T, text string) (piece []block.Generation) {
	words, widths := strings.Fields(text), parseWidths(t, text)
	for i, width := range widths {
		s := block.Summary{NewSeries: 1, Derived: &block.Derived{Sources: []uint32{7}}}
		if widths[0] != Samples || strings.HasSuffix(words[i], "-") {
			s.Derived = &block.Derived{Partial: true}
		}
		if strings.HasSuffix(words[i], "+") {
			s.NewSeries, s.Derived.Partial = 2, true
		}
		resolution, _ := block.ResolutionOf(width)
		piece = append(piece, block.Generation{ID: block.ID{Resolution: resolution}, Flushes: []block.Summary{s}})
	}
	return piece
}

func TestDataIsNeededWhileItIsTheBestSource(t *testing.T) {
	names := map[Reason]string{None: "-", Kept: "kept", Source: "source", StandIn: "stand-in"}
	for _, c := range []struct{ has, promised, lasting, archived, onDisk string }{
		{"0", "", "0", "kept", "kept"},
		{"0", "", "1h", "-", "-"},
		{"0", "1h", "", "-", "-"},
		{"0", "5m 1h", "1h", "source", "source"},
		{"0 1h", "1h", "0", "kept -", "kept -"},
		{"0 5m 1h", "5m 1h", "1h", "- - kept", "- - kept"},
		{"0 1h", "", "1h", "- kept", "- kept"},
		{"0 1h", "5m", "5m", "source -", "source -"},
		{"0 5m 30m", "1h", "1h", "- - source", "source - -"},
		{"0 1h-", "1h", "1h", "source kept", "source kept"},
		{"0 1h+", "5m", "5m", "source stand-in", "source stand-in"},
		{"5m 30m", "1h", "1h", "- source", "source source"},
		{"5m 1h", "1h", "1h", "- kept", "- kept"},
		{"5m+ 1h", "1h", "1h", "source kept", "source kept"},
		{"5m 2h", "1h", "1h", "source -", "source -"},
		{"5m 2h+", "1h", "1h", "source stand-in", "source stand-in"},
		{"1h", "5m", "5m", "stand-in", "stand-in"},
		{"1h", "5m", "0", "-", "-"},
	} {
		piece := parsePiece(t, c.has)
		lasts := func(width time.Duration) bool { return slices.Contains(parseWidths(t, c.lasting), width) }
		for day, want := range map[Day]string{Archived(piece): c.archived, OnDisk(Archived(piece).stored): c.onDisk} {
			var got []string
			for _, g := range piece {
				got = append(got, names[Of(day, g.ID.WindowWidth(), day.Policy(parseWidths(t, c.promised), lasts))])
			}
			if strings.Join(got, " ") != want {
				t.Errorf("%+v, archived %t: %s", c, day.archived(), got)
			}
		}
	}
}
