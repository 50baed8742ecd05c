package backup

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"
	"testing/fstest"
	"time"
)

func TestABackupOfShardsIsWholeOrNotThere(t *testing.T) {
	root, err := os.OpenRoot(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close()
	to := NewFolder(root)
	at := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	save := func(own string, failure error) error {
		shards := &Shards{Map: []byte("{}")}
		for _, shard := range []uint16{1, 2, 10} {
			files := fstest.MapFS{"store/same": {Data: []byte("same")}, "store/own": {Data: []byte(own + partPrefix(shard))}}
			shards.Parts = append(shards.Parts, Part{Shard: shard, Node: "n", Upload: func(ctx context.Context) (Uploaded, error) {
				if shard == 2 && failure != nil {
					return Uploaded{}, failure
				}
				return Upload(ctx, files, NewFolder(root), Options{})
			}})
		}
		at = at.Add(time.Second)
		_, err := SaveParts(t.Context(), shards, to, Options{Now: func() time.Time { return at }, Random: func() uint64 { return 1 }})
		return err
	}
	if err := errors.Join(save("old", nil), save("kept", nil)); err != nil {
		t.Fatal(err)
	}
	if err := save("failed", os.ErrClosed); !errors.Is(err, os.ErrClosed) || !strings.Contains(err.Error(), "lacks shard 2") {
		t.Errorf("with a shard that fails: %v", err)
	}
	gone, freed, err := Prune(t.Context(), to, Keep{Last: 1}, time.Now().Add(2*orphanAge))
	if err != nil || len(gone) != 1 || freed == 0 {
		t.Fatalf("pruning removed %v and %d bytes: %v", gone, freed, err)
	}
	m, err := Load(t.Context(), to, Latest)
	if err != nil {
		t.Fatal(err)
	}
	if report, err := Verify(t.Context(), to, m, Options{}); err != nil || report.Files != 6 || report.Shards != 3 || m.Format != 2 {
		t.Errorf("the backup of format %d has %+v: %v", m.Format, report, err)
	}
	if part, err := m.Part(1, "store/"); err != nil || len(part.Files) != 2 || part.Files[0].Path != "own" {
		t.Errorf("shard 1 is %+v: %v", part, err)
	}
	if _, err := m.Part(3, ""); !errors.Is(err, ErrNotFound) {
		t.Errorf("a shard that it lacks: %v", err)
	}
}
