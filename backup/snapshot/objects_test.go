package snapshot

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/varve-db/varve/backup"
	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/pebblekv"
)

func TestTheListOfObjectsIsThatOfTheCheckpoint(t *testing.T) {
	store, err := pebblekv.Open(t.TempDir(), pebblekv.Options{Reserve: -1})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	set := func(address string) error {
		var b kv.Batch
		b.Set([]byte("k"), []byte(address))
		return store.Apply(&b, kv.NoSync)
	}
	for _, damaged := range []bool{false, true} {
		var files []string
		taker := NewTaker(Options{
			Folder: t.TempDir(), Now: time.Now, Random: func() uint64 { return 1 }, Log: slog.New(slog.DiscardHandler),
			Damage: func() ([]string, error) { return nil, nil }, Late: func() gap.LateWrites { return nil },
			About: func() backup.About { return backup.About{} },
			Checkpoint: func(dir string) error {
				err := errors.Join(set("during"), store.Checkpoint(dir+"/store"), set("after"))
				files, _ = filepath.Glob(dir + "/store/*")
				if manifests, _ := filepath.Glob(dir + "/store/MANIFEST-*"); damaged {
					err = errors.Join(err, os.WriteFile(manifests[0], []byte("not what the engine wrote"), 0o600))
				}
				return err
			},
			Objects: func(dir string) ([]string, error) {
				return pebblekv.ReadCheckpoint(dir+"/store", func(r kv.Reader) ([]string, error) {
					address, err := r.Get([]byte("k"))
					return []string{string(address)}, err
				})
			},
		})
		taken, err := taker.Take(t.Context(), Tolerance{}, OwnPrefix)
		dir := taker.Path(taken.Name)
		text, _ := os.ReadFile(dir + "/external.json")
		var list backup.External
		if err := errors.Join(err, json.Unmarshal(text, &list)); err != nil {
			t.Fatal(err)
		}
		if (fmt.Sprint(list.Objects) == "[during]") == damaged || (len(taken.Warnings) > 0) != damaged {
			t.Errorf("damaged %v: %v, warnings %q", damaged, list.Objects, taken.Warnings)
		}
		if now, _ := filepath.Glob(dir + "/store/*"); fmt.Sprint(now) != fmt.Sprint(files) {
			t.Errorf("the checkpoint had %v, and has %v", files, now)
		}
	}
}
