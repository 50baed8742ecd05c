package crashes

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/notifier"

	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/internal/copied"
)

func start(dir string) (_ *Record, logged string) {
	var log strings.Builder
	r := New(time.Now, slog.New(slog.NewTextHandler(&log, nil)), prometheus.NewRegistry())
	r.Begin(dir)
	r.Begin(dir)
	return r, log.String()
}

func TestOnlyRecentUncleanEndsCount(t *testing.T) {
	// Each letter is a run of four minutes that is killed or stopped.
	for runs, want := range map[string]int{"": 0, "ssss": 0, "k": 1, "ksk": 2, "kkk": 3, "kkks": 3, "kkkss": 2, "kkkkkk": 4, "kssss": 0} {
		bubble.Test(t, func(t *testing.T) {
			dir := t.TempDir()
			for _, end := range runs {
				r, _ := start(dir)
				time.Sleep(4 * time.Minute)
				if end == 's' {
					r.End()
				}
			}
			r, logged := start(dir)
			if len(r.recent()) != want || (r.Loop() != nil) != (want >= 3) {
				t.Errorf("after %q: crashes at %v and the loop %v, want %d crashes", runs, r.recent(), r.Loop(), want)
			}
			if strings.Contains(logged, "without a clean stop") != strings.HasSuffix(runs, "k") {
				t.Errorf("after %q the log has %q", runs, logged)
			}
		})
	}
}

func TestCopiesAndDamageDoNotCount(t *testing.T) {
	dir, other := t.TempDir(), t.TempDir()
	if !copied.Noticed(dir) {
		t.Skip("the file system does not tell copies apart")
	}
	for range 4 {
		start(dir)
	}
	if err := os.CopyFS(other, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, file), make([]byte, 40), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, folder := range []string{dir, other} {
		if r, logged := start(folder); len(r.recent()) > 0 || logged != "" {
			t.Errorf("crashes at %v, and the log has %q", r.recent(), logged)
		}
	}
}

func TestTheAlertGoesOutAtOnceAndEndsByItself(t *testing.T) {
	rules, err := os.ReadFile("../../docs/alerts.yml")
	if err != nil {
		t.Fatal(err)
	}
	_, rule, _ := strings.Cut(string(rules), "alert: VarveCrashLoop")
	rule, _, _ = strings.Cut(rule, "- alert")
	bubble.Test(t, func(t *testing.T) {
		dir, began := t.TempDir(), time.Now()
		var sent []*notifier.Alert
		for range 4 {
			r, _ := start(dir)
			r.Alert(t.Context(), "n1", "'{{ $externalURL }}", func(a *notifier.Alert) bool {
				sent = append(sent, a)
				return true
			})
		}
		if len(sent) != int(window/resendEvery) || time.Since(began) != window {
			t.Fatalf("%d alerts in %v", len(sent), time.Since(began))
		}
		sent[0].Annotations.Range(func(l labels.Label) {
			if !strings.Contains(rule, l.Name+": "+l.Value) {
				t.Errorf("the rule lacks %v", l)
			}
		})
	})
}
