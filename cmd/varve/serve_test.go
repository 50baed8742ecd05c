package main

import (
	"os"
	"path/filepath"
	"testing"
)

func TestAFolderOfPrometheusIsRecognized(t *testing.T) {
	for file, want := range map[string]bool{"wal/00000000": true, "01JB3ZK8Q5V7W2X4Y6Z8A0B1C2/meta.json": true, "store/000015.log": false} {
		folder := t.TempDir()
		if err := os.MkdirAll(filepath.Join(folder, file), 0o700); err != nil {
			t.Fatal(err)
		}
		if hasPrometheusData(folder) != want {
			t.Errorf("%s: want %t", file, want)
		}
	}
}
