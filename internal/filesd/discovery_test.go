package filesd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/discovery"
	"github.com/prometheus/prometheus/discovery/file"
	"github.com/prometheus/prometheus/discovery/targetgroup"
	"golang.org/x/text/encoding/unicode"
)

func save(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path+".next", []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(path+".next", path); err != nil {
		t.Fatal(err)
	}
}

func TestFilesAreReadHoweverTheyWereSaved(t *testing.T) {
	const text = "[{\"targets\": [\"a:1\"],\r\n \"labels\": {\"city\": \"Köln\"}}]\r\n"
	encode := func(order unicode.Endianness) string {
		encoded, err := unicode.UTF16(order, unicode.UseBOM).NewEncoder().String(text)
		if err != nil {
			t.Fatal(err)
		}
		return encoded
	}
	for i, content := range []string{text, "\ufeff" + text, encode(unicode.LittleEndian), encode(unicode.BigEndian)} {
		for _, name := range []string{"t.json", "t.JSON", "t.yml"} {
			path := filepath.Join(t.TempDir(), name)
			save(t, path, content)
			groups, err := Read(path)
			if err != nil || len(groups) != 1 || len(groups[0].Targets) != 1 || !groups[0].Labels.Equal(model.LabelSet{"city": "Köln", pathLabel: model.LabelValue(path)}) {
				t.Errorf("encoding %d of %s: %v, %v", i, name, groups, err)
			}
		}
	}
}

// TestChangesAreFollowedAsByPrometheus runs both discoveries on one folder.
func TestChangesAreFollowedAsByPrometheus(t *testing.T) {
	dir, registry := t.TempDir(), prometheus.NewRegistry()
	configs := discovery.Configs{&file.SDConfig{Files: []string{filepath.Join(dir, "*.json")}, RefreshInterval: model.Duration(time.Second)}}
	status := NewStatus(registry)
	ours, theirs := follow(t, registry, status, Replace(configs)), follow(t, prometheus.NewRegistry(), nil, configs)
	a, b := filepath.Join(dir, "a.json"), filepath.Join(dir, "b.json")
	for i, step := range []struct{ path, text, want, wrong string }{
		{a, `[{"targets": ["a:1"]}, {"targets": ["a:2"]}]`, "a:1 a:2", ""},
		{b, `[{"targets": ["b:1"]}]`, "a:1 a:2 b:1", ""},
		{a, `[{"targets": ["a:3"]}]`, "a:3 b:1", ""},
		{a, "[\n{},]", "a:3 b:1", "a.json: line 2: invalid character ']'"},
		{b, `[{"targets": ["b:2"]}]`, "a:3 b:2", "a.json"},
		{a, `[null]`, "a:3 b:2", "empty entry"},
		{a, "", "b:2", ""},
	} {
		if step.text != "" {
			save(t, step.path, step.text)
		} else if err := os.Remove(step.path); err != nil {
			t.Fatal(err)
		}
		for deadline := time.Now().Add(20 * time.Second); ; time.Sleep(5 * time.Millisecond) {
			err := status.Err(configs)
			got, other := ours(), theirs()
			if got == step.want && other == step.want && (err == nil) == (step.wrong == "") && strings.Contains(fmt.Sprint(err), step.wrong) {
				break
			}
			if time.Now().After(deadline) {
				t.Fatalf("step %d: %q, Prometheus finds %q, want %q; error %v", i, got, other, step.want, err)
			}
		}
	}
	if n, err := testutil.GatherAndCount(registry, "prometheus_sd_file_mtime_seconds"); n != 1 || err != nil || testutil.ToFloat64(status.readErrors) < 2 {
		t.Errorf("%d files have a time, %v read errors: %v", n, testutil.ToFloat64(status.readErrors), err)
	}
}

// follow starts a discovery, and returns what lists its targets.
func follow(t *testing.T, registry *prometheus.Registry, status *Status, configs discovery.Configs) func() string {
	metrics, err := discovery.CreateAndRegisterSDMetrics(registry)
	if err == nil && status != nil {
		err = status.Install(metrics)
	}
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	m := discovery.NewManager(ctx, slog.New(slog.DiscardHandler), registry, metrics, discovery.Updatert(10*time.Millisecond))
	ended := make(chan error)
	go func() { ended <- m.Run() }()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil && !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
	if err := m.ApplyConfig(map[string]discovery.Configs{"j": configs}); err != nil {
		t.Fatal(err)
	}
	var found []string
	return func() string {
		select {
		case sets := <-m.SyncCh():
			found = nil
			for _, g := range sets["j"] {
				for _, target := range g.Targets {
					found = append(found, string(target[model.AddressLabel]))
				}
			}
			slices.Sort(found)
		case <-time.After(20 * time.Millisecond):
		}
		return strings.Join(found, " ")
	}
}

func TestASecondDocumentIsReportedAndTheFirstStays(t *testing.T) {
	path := filepath.Join(t.TempDir(), "t.yml")
	save(t, path, "- targets: [a:1]\n---\n- targets: [b:1]\n")
	d := discoverer{config: config{patterns: []string{path}}, log: slog.New(slog.DiscardHandler), status: NewStatus(nil)}
	updates := make(chan []*targetgroup.Group, 1)
	d.refresh(t.Context(), updates)
	err := d.status.Err(discovery.Configs{&file.SDConfig{Files: []string{path}}})
	if groups := <-updates; len(groups) != 1 || !Partial(err) || !strings.Contains(err.Error(), "t.yml: line 2: a second YAML document") {
		t.Errorf("%v, %v", groups, err)
	}
}

func TestATabIsExplained(t *testing.T) {
	path := filepath.Join(t.TempDir(), "t.yml")
	save(t, path, "- targets:\n\t- a:1\n")
	if _, err := Read(path); err == nil || !strings.Contains(err.Error(), "line 2: the line is indented with a tab") {
		t.Error(err)
	}
}

func TestAFaultIsLoggedOnce(t *testing.T) {
	for _, text := range []string{"- targets: [a:1]\n---\n- targets: [b:1]\n", "- targets: ["} {
		path := filepath.Join(t.TempDir(), "t.yml")
		save(t, path, text)
		var log strings.Builder
		d := discoverer{config: config{patterns: []string{path}}, log: slog.New(slog.NewTextHandler(&log, nil)), status: NewStatus(nil)}
		for range 3 {
			d.refresh(t.Context(), make(chan []*targetgroup.Group, 1))
		}
		if strings.Count(log.String(), "\n") != 1 {
			t.Error(log.String())
		}
	}
}

func TestARepeatedKeyInJSONIsReported(t *testing.T) {
	path := filepath.Join(t.TempDir(), "t.json")
	save(t, path, "[\n\t{\n\t\t\"targets\": [\"a:1\"],\n\t\t\"targets\": [\"b:1\"]\n\t}\n]\n")
	groups, err := Read(path)
	if len(groups) != 1 || !Partial(err) || !strings.Contains(err.Error(), `line 4: the key "targets" is repeated`) {
		t.Errorf("%v, %v", groups, err)
	}
}
