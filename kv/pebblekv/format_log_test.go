package pebblekv

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/varve-db/varve/internal/feature"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
)

func TestEachRiseOfTheFormatIsLoggedOnce(t *testing.T) {
	for format := formatFirst + 1; format <= feature.Newest.Format(); format++ {
		if feature.Cause(format) == "" {
			t.Errorf("format %d has no cause", format)
		}
	}
	var log bytes.Buffer
	dir := t.TempDir()
	s, err := Open(dir, Options{Reserve: -1, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	if err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		key    string
		format int
	}{{"Jl", 1}, {string(keyspace.Views), 5}, {string(keyspace.Views), 5}, {string(keyspace.Shards), 5}, {keyspace.ExtendedKey, 6}} {
		var b kv.Batch
		b.Set([]byte(step.key), nil)
		if err := s.Apply(&b, kv.NoSync); err != nil || FormatIn(dir) != step.format {
			t.Errorf("%q: format %d, want %d: %v", step.key, FormatIn(dir), step.format, err)
		}
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	text := log.String()
	if strings.Count(text, "data format raised") != 2 || !strings.Contains(text, `from=1 to=5 cause="a view was saved"`) ||
		!strings.Contains(text, `from=5 to=6 cause="a hash field`) {
		t.Errorf("the log has:\n%s", text)
	}
}
