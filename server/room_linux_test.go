package server

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/varve-db/varve/server/config"
)

// smallDiskVariable tells a test that it runs in a process with mounts of its own.
const smallDiskVariable = "VARVE_TEST_SMALL_DISK"

// onSmallDisk runs the test again in a process of its own, for which folder is a disk of
// the given size. It needs the rights to mount one.
func onSmallDisk(t *testing.T, size string, test func(folder string)) {
	if folder := os.Getenv(smallDiskVariable); folder != "" {
		if err := syscall.Mount("none", folder, "tmpfs", 0, "size="+size); err != nil {
			t.Skip("a disk cannot be mounted:", err)
		}
		test(folder)
		return
	}
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v")
	child.Env = append(os.Environ(), smallDiskVariable+"="+t.TempDir())
	child.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
	switch out, err := child.CombinedOutput(); {
	case errors.Is(err, syscall.EPERM), errors.Is(err, syscall.ENOSYS), bytes.Contains(out, []byte("--- SKIP")):
		if os.Getenv("CI") != "" && os.Geteuid() != 0 {
			t.Fatal("CI has to run as root, to mount a disk:", err)
		}
		t.Skip("a disk cannot be mounted:", err)
	case err != nil:
		t.Errorf("%v\n%s", err, out)
	}
}

// TestStartOnFullDisk starts a node while another file fills the disk. It waits, serves
// reads as soon as it can be opened, and takes writes when values have been deleted.
func TestStartOnFullDisk(t *testing.T) {
	onSmallDisk(t, "96m", func(folder string) {
		configure := func(c *config.Config, o *Options) {
			c.Storage.Path = filepath.Join(folder, "data")
			c.Storage.Memory = config.AutoSize{Bytes: 512 << 20}
			c.Storage.DiskReserve = config.AutoSize{Bytes: 24 << 20}
			o.Log = slog.New(slog.NewTextHandler(os.Stderr, nil)) // the process may end
			c.SelfScrape.Interval = 0
		}
		n := openNode(t, configure, nil).serve().awaitReady()
		value := make([]byte, 1<<20)
		for i := range 30 {
			copy(value, fmt.Sprint(i))
			for at := 16; at < len(value); at += 8 { // does not compress well
				value[at], value[at+1], value[at+3] = byte(at*at>>7), byte(at*(i+3)>>5), byte(at>>9)
			}
			n.do("PUT", fmt.Sprintf("/kv/v1/a/%d", i), string(value)).want(t, "write", 201, "")
		}
		n.stop()
		openNode(t, configure, nil).serve().awaitReady().stop() // removes the log, of which space could be made
		fillDisk(t, filepath.Join(folder, "other"))

		n = openNode(t, configure, nil).serve()
		for state := ""; !strings.Contains(state, "the disk is full"); {
			if state = n.get("/-/ready").body; strings.Contains(state, "is ready") {
				t.Fatalf("the node started on the full disk")
			}
		}
		n.get("/-/healthy").want(t, "healthy", 200, "")
		refused := n.do("PUT", "/kv/v1/a/new", "x")
		refused.want(t, "a write before the store is open", 503, "the disk is full")
		if refused.header.Get("Retry-After") == "" {
			t.Error("there is no Retry-After")
		}
		// Less than the reserve, also when the old log is gone and the new one is not written yet.
		shrink(t, filepath.Join(folder, "other"), 15<<20)
		n.awaitReady()
		n.get("/kv/v1/a/7").want(t, "read", 200, "7")
		n.do("PUT", "/kv/v1/a/new", "x").want(t, "a write on the full disk", 503, "disk space reserve")
		for i := range 30 {
			n.do("DELETE", fmt.Sprintf("/kv/v1/a/%d", i), "").want(t, "delete", 204, "")
		}
		await(t, func() bool { return n.do("PUT", "/kv/v1/a/new", "x").code == 201 })
		n.stop()
	})
}

// fillDisk writes a file until there is no space.
func fillDisk(t *testing.T, name string) {
	t.Helper()
	f, err := os.Create(name)
	if err != nil {
		t.Fatal(err)
	}
	for piece := make([]byte, 1<<20); err == nil; {
		_, err = f.Write(piece)
	}
	if !errors.Is(err, syscall.ENOSPC) {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
}

// shrink cuts size bytes off a file.
func shrink(t *testing.T, name string, size int64) {
	t.Helper()
	info, err := os.Stat(name)
	if err == nil {
		err = os.Truncate(name, info.Size()-size)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// TestSmallDisk has a node with the default reserve fill a small disk, and recover from that.
func TestSmallDisk(t *testing.T) {
	onSmallDisk(t, "40m", func(folder string) {
		configure := func(c *config.Config, o *Options) {
			c.Storage.Path = filepath.Join(folder, "data")
			o.Log = slog.New(slog.NewTextHandler(os.Stderr, nil)) // the process may end
			c.SelfScrape.Interval = 0
		}
		n := openNode(t, configure, nil).serve().awaitReady()
		random, value := rand.NewChaCha8([32]byte{}), make([]byte, 256<<10)
		count := 0
		for ; ; count++ {
			_, _ = random.Read(value)
			if a := n.do("PUT", fmt.Sprintf("/kv/v1/a/%d", count), string(value)); a.code != 201 {
				a.want(t, "a write on the full disk", 503, "disk space reserve")
				break
			}
		}
		n.stop()
		n = openNode(t, configure, nil).serve().awaitReady()
		for i := range count {
			n.do("DELETE", fmt.Sprintf("/kv/v1/a/%d", i), "").want(t, "delete", 204, "")
		}
		await(t, func() bool { return n.do("PUT", "/kv/v1/a/new", string(value)).code == 201 })
		n.stop()
	})
}
