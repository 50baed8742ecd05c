package transfer

import (
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series"
)

// told returns the reasons and counts of a status, with times in hours after dataStart.
func told(s TakeoverStatus) string {
	var all []string
	for i, l := range slices.Concat(s.Lost, s.Warnings) {
		kind := "lost"
		if i >= len(s.Lost) {
			kind = "warning"
		}
		all = append(all, fmt.Sprint(kind, " ", l.Reason, " ", l.N, " ", l.When))
	}
	return regexp.MustCompile(`2025-[^Z]*Z`).ReplaceAllStringFunc(strings.Join(all, "; "), func(text string) string {
		at, _ := time.Parse(time.RFC3339, text)
		return fmt.Sprint(at.Sub(dataStart).Hours())
	})
}

// writeOwn stores a sample that the node receives itself, and returns it.
func (s *stored) writeOwn(t *testing.T, name string, at int64) collected {
	var b series.Batch
	b.AddSeries(labels.FromStrings("__name__", name))
	b.AddSample(dataStart.UnixMilli()+at, 0, 1)
	c := collected{}
	noError(t, c.Batch(&b))
	_, err := s.Append(t.Context(), &b)
	noError(t, err)
	return c
}

//test:unraced
func TestATakeoverRepeatsOrTellsWhatCompactionsHaveAbsorbed(t *testing.T) {
	for kind, want := range map[string]string{
		"nothing":       "",
		"late":          "",
		"both sides":    "",
		"head":          "lost deleted_in_prometheus 10 4..6",
		"block":         "",
		"masked":        "lost deleted_in_prometheus 1 4..6",
		"own between":   "lost deleted_in_prometheus 11 0..2",
		"all series":    "lost deleted_in_prometheus 240 2..4",
		"state removed": "warning not_compared 1 ",
		"expired":       "warning expired_in_prometheus 240 0..2",
		"late, deleted": "warning deleted_in_varve 181 2..6",
		"older release": "warning not_compared 1 2..",
	} {
		t.Run(kind, func(t *testing.T) {
			p := newPeer(t, false)
			p.write(0, 5*hour, "a", "b")
			noError(t, p.db.Compact(t.Context()))
			p.stop()
			own, to := t.TempDir(), newStored(t)
			k := to.takeOver(t, p.folder, own)
			owned := to.writeOwn(t, "a", 5*hour)
			p.start()
			switch kind {
			case "head":
				p.delete("a", 4*hour, 4*hour+9*minute)
			case "all series":
				p.write(5*hour, 7*hour, "b")
				p.delete("a|b", 2*hour, 4*hour-1)
			case "state removed":
				noError(t, os.Remove(filepath.Join(own, takeoverState)))
			case "own between":
				to.writeOwn(t, "a", hour+1)
				fallthrough
			case "block":
				p.write(5*hour, 7*hour, "b")
				noError(t, p.db.Compact(t.Context()))
				p.delete("a", 0, 9*minute)
				noError(t, p.db.CleanTombstones())
			case "masked":
				p.delete("a", 4*hour, 4*hour)
				p.write(4*hour+1, 4*hour+2, "b")
			case "late":
				p.write(4*hour+1, 4*hour+2, "a")
			case "late, deleted":
				p.write(4*hour+1, 4*hour+2, "a")
				noError(t, to.Delete(t.Context(), [][]*labels.Matcher{named("a")}, math.MinInt64, math.MaxInt64))
			case "both sides":
				p.delete("a", 0, 5*hour)
				noError(t, to.Delete(t.Context(), [][]*labels.Matcher{named("a")}, math.MinInt64, math.MaxInt64))
			case "expired":
				oldest := p.db.Blocks()[0].Dir()
				p.stop()
				noError(t, os.RemoveAll(oldest))
				p.start()
			case "older release":
				s := k.loadState()
				s.Censuses = nil
				noError(t, s.save())
			}
			for i := 0; i < 4 && (kind == "head" || kind == "masked" || kind == "all series"); i++ { // A checkpoint drops the tombstones of older segments.
				p.stop()
				p.start()
			}
			p.write(7*hour, 16*hour, "b")
			noError(t, p.db.Compact(t.Context()))
			p.stop()
			for range 2 { // A restart tells the same.
				k = to.takeOver(t, p.folder, own)
				if got := told(k.snapshot()); got != want {
					t.Errorf("got %q, want %q", got, want)
				}
			}
			if want == "" && kind != "both sides" {
				maps.Copy(owned, p.answer())
				to.contents(t).want(t, "node", owned)
			}
			if strings.HasPrefix(want, "lost") {
				to.deleteListed(t, k)
				maps.Copy(owned, p.answer())
				to.contents(t).want(t, "after the listed deletions", owned)
				if said := told(k.snapshot()) + told(planned(t, p.folder, own, to).snapshot()); said != "" {
					t.Errorf("after the listed deletions: %q", said)
				}
			}
		})
	}
}

func TestATakeoverCountsOverlapsOnce(t *testing.T) {
	p := newPeer(t, false)
	p.write(0, 4*hour, "a", "b", "latency")
	noError(t, p.db.Compact(t.Context()))
	p.write(hour, hour+5*minute, "b", "latency")
	app := p.db.Appender(t.Context())
	_, err := app.Append(0, labels.FromStrings("__name__", "a"), dataStart.UnixMilli()+hour, -1)
	noError(t, err)
	noError(t, app.Commit())
	p.stop()
	s := newStored(t).takeOver(t, p.folder, t.TempDir()).snapshot()
	if s.Samples != 720 || told(s) != "lost conflicting_values 1 1..1" {
		t.Errorf("head and block: %+v", s)
	}

	folder := t.TempDir()
	upload{to: hour, metrics: "up"}.write(t, folder)
	upload{from: hour / 2, to: 2 * hour, metrics: "up"}.write(t, folder)
	if s := newStored(t).takeOver(t, folder, t.TempDir()).snapshot(); s.Samples != 480 || told(s) != "" {
		t.Errorf("blocks: %+v", s)
	}
}
