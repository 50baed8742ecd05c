package platform

import (
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"
)

func TestIsMatchesTheSystemsError(t *testing.T) {
	first, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = first.Close() }()
	_, err = net.Listen("tcp", first.Addr().String())
	if !Is(err, syscall.EADDRINUSE) || Is(err, syscall.ENOSPC) {
		t.Errorf("%v is not classified as a port in use", err)
	}
}

func TestSyncKeepsContentAndReportsMissingPaths(t *testing.T) {
	folder := t.TempDir()
	path := filepath.Join(folder, "file")
	for _, err := range []error{SyncFile(path), SyncFolder(path)} {
		if !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("sync of a missing path: %v", err)
		}
	}
	if err := errors.Join(os.WriteFile(path, []byte("kept"), 0o600), SyncFile(path), SyncFolder(folder)); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(path); string(got) != "kept" {
		t.Errorf("the file holds %q (%v)", got, err)
	}
}

func TestProcessorTimeAdvances(t *testing.T) {
	before, err := ProcessorTime()
	after := before
	for i := 0; err == nil && after == before && i < 1e7; i++ {
		after, err = ProcessorTime()
	}
	if err != nil || after <= before {
		t.Errorf("from %s to %s (%v)", before, after, err)
	}
}

func TestSystemLimitsStandInForProc(t *testing.T) {
	if l := SystemLimits(); (l.MemoryBytes == 0) != (runtime.GOOS == "linux") {
		t.Errorf("limits on %s: %+v", runtime.GOOS, l)
	}
}
