package member

import (
	"errors"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/clock"
	"github.com/varve-db/varve/kv"
)

func TestADamagedIdentityIsAnError(t *testing.T) {
	o := Options{Folder: t.TempDir(), Now: time.Now, Clock: clock.New(time.Now), Random: rand.Uint64, Log: slog.New(slog.DiscardHandler)}
	o.Name = "n1"
	o.Listen = "127.0.0.1:0"
	if err := os.WriteFile(filepath.Join(o.Folder, "cluster.json"), []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Enter(t.Context(), o); !errors.Is(err, kv.ErrCorrupt) {
		t.Errorf("Enter returns %v, want an error about damage", err)
	}
}
