package spill

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// bounded returns Options that fail the test if memory exceeds its bound, or anything stays in the end.
func bounded(t *testing.T, bytesMax int, o DiskOptions) Options {
	disk, held := NewDisk(Folder(t.TempDir()).Create, o), 0
	t.Cleanup(func() {
		if held != 0 || disk.Bytes() != 0 || disk.files.Load() != 0 {
			t.Errorf("%d bytes of memory and %d in %d files stay", held, disk.Bytes(), disk.files.Load())
		}
	})
	return Options{BytesMax: bytesMax, Files: disk.Files(), Hold: func(bytes int) error {
		if held += bytes; held > bytesMax*3/2 {
			t.Fatalf("%d bytes are held, the limit is %d", held, bytesMax)
		}
		return nil
	}}
}

type pair struct{ key, value string }

func pairs(n int) []pair {
	random := rand.New(rand.NewPCG(1, 2))
	all := make([]pair, n)
	for i := range all {
		key := fmt.Sprint(strings.Repeat("k", 9*random.IntN(3)), random.IntN(50), strings.Repeat("\x00", random.IntN(2)))
		all[i] = pair{key, fmt.Sprint(i, strings.Repeat("v", random.IntN(300)))}
	}
	return all
}

func sortAll(s *Sorter, in []pair) (out []pair, err error) {
	defer s.Close()
	for _, p := range in {
		if err := s.Add([]byte(p.key), []byte(p.value)); err != nil {
			return nil, err
		}
	}
	for {
		key, value, err := s.Next()
		if key == nil {
			return out, err
		}
		out = append(out, pair{string(key), string(value)})
	}
}

func byKey(a, b pair) int { return strings.Compare(a.key, b.key) }

func TestSorterIsStableInAnyMemory(t *testing.T) {
	in := pairs(1000)
	want := slices.SortedStableFunc(slices.Values(in), byKey)
	for _, bytesMax := range []int{4 << 10, 64 << 10, 1 << 20} {
		for _, keep := range []int64{0, 1, 17, 300} {
			got, err := sortAll(&Sorter{Options: bounded(t, bytesMax, DiskOptions{}), Keep: keep}, in)
			must(t, err)
			if keep == 0 && !slices.Equal(got, want) || !slices.Equal(got[:keep], want[:keep]) {
				t.Errorf("the first %d in %d bytes are wrong", keep, bytesMax)
			}
		}
	}
}

func TestSorterDropsOptionalValuesWhenTheDiskFills(t *testing.T) {
	in := pairs(1000)
	got, err := sortAll(&Sorter{Options: bounded(t, 64<<10, DiskOptions{BytesMax: 80 << 10}), OptionalValues: true}, in)
	must(t, err)
	slices.SortStableFunc(in, byKey)
	if !slices.EqualFunc(got, in, func(a, b pair) bool { return a == b || a == pair{b.key, ""} }) || slices.Equal(got, in) {
		t.Error("the records are wrong, or no value was dropped")
	}
}

// faultyFile changes a bit of all that it reads, or fails to write.
type faultyFile struct {
	File
	writeErr error
}

func (f faultyFile) ReadAt(p []byte, offset int64) (int, error) {
	defer func() { p[0] ^= 1 }()
	return f.File.ReadAt(p, offset)
}

func (f faultyFile) WriteAt(p []byte, offset int64) (int, error) {
	n, err := f.File.WriteAt(p, offset)
	return n, errors.Join(err, f.writeErr)
}

func TestFailuresAreNamedAndLeaveNothing(t *testing.T) {
	faulty := func(writeErr error) func(*Options) {
		return func(o *Options) {
			create := o.Files.disk.create
			o.Files.disk.create = func() (File, error) {
				file, err := create()
				return faultyFile{file, writeErr}, err
			}
		}
	}
	for want, change := range map[string]func(*Options){
		"bytes of memory": func(o *Options) { o.Files = nil },
		"exceed 20480":    func(o *Options) { o.Files.disk.options.BytesMax = 20 << 10 },
		"disk-reserve":    func(o *Options) { o.Files.disk.options.Free = func() int64 { return 20<<10 - o.Files.disk.Bytes() } },
		"canceled":        func(o *Options) { o.Interrupted = func() error { return context.Canceled } },
		"checksum":        faulty(nil),
		"no space":        faulty(errors.New("no space")),
		"256 open": func(o *Options) {
			o.Files.disk.files.Add(filesMax)
			t.Cleanup(func() { o.Files.disk.files.Add(-filesMax) })
		},
	} {
		o := bounded(t, 16<<10, DiskOptions{})
		change(&o)
		_, err := sortAll(&Sorter{Options: o}, pairs(300))
		if err == nil || !strings.Contains(err.Error(), want) || errors.Is(err, ErrNoRoom) != (want != "canceled" && want != "checksum") {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestTableFindsEachValueOnceInOrder(t *testing.T) {
	hashesOf := func(i int) []uint64 { return []uint64{uint64(i % 3), uint64(10 + i%200)} }
	for _, bytesMax := range []int{32 << 10, 1 << 20} {
		table, in := NewTable(bounded(t, bytesMax, DiskOptions{})), pairs(1000)
		for i, p := range in {
			must(t, table.Add(hashesOf(i), []byte(p.value)))
		}
		must(t, table.Seal())
		for _, hashes := range [][]uint64{{}, {0}, {2}, {5}, {209}, {210}, {11, 1, 12}} {
			var got, want []string
			for i, p := range in {
				if slices.ContainsFunc(hashesOf(i), func(h uint64) bool { return slices.Contains(hashes, h) }) {
					want = append(want, p.value)
				}
			}
			for found, err := range table.Find(hashes) {
				must(t, err)
				got = append(got, string(found))
			}
			if !slices.Equal(got, want) {
				t.Errorf("%v in %d bytes: %d values, want %d", hashes, bytesMax, len(got), len(want))
			}
		}
		table.Close()
	}
}

func TestClearRemovesOnlyTemporaryFiles(t *testing.T) {
	folder := t.TempDir()
	must(t, Folder(filepath.Join(folder, "absent")).Clear())
	for _, name := range []string{"query-1.tmp", "notes"} {
		must(t, os.WriteFile(filepath.Join(folder, name), nil, 0o600))
	}
	must(t, Folder(folder).Clear())
	if left, err := os.ReadDir(folder); err != nil || len(left) != 1 || left[0].Name() != "notes" {
		t.Errorf("left: %v, %v", left, err)
	}
}

func TestSorterOfAJobIsStableInItsOwnOrder(t *testing.T) {
	want := slices.SortedStableFunc(slices.Values(pairs(1000)), func(a, b pair) int { return byKey(b, a) })
	for _, bytes := range []int{0, 1, 4 << 10, 64 << 10} {
		for _, in := range [][]pair{pairs(1000), want} {
			budget := Budget{bytes, NewDisk(Folder(t.TempDir()).Create, DiskOptions{})}
			s := budget.NewSorter(nil)
			s.Compare = func(a, b []byte) int { return slices.Compare(b, a) }
			got, err := sortAll(s, in)
			must(t, err)
			if !slices.Equal(got, want) || budget.Disk.Bytes() != 0 {
				t.Errorf("%d bytes: the records are wrong, or a file stays", bytes)
			}
		}
	}
}
