package shardtest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// moveFolders stops nodes, and starts them on copies of their folders.
func (f *fleet) moveFolders(nodes ...int) {
	f.stop(nodes...)
	for _, i := range nodes {
		f.nodes[i].folder = f.copyFolder(i)
	}
	f.start(nodes...)
	f.awaitReady(nodes...)
}

func (f *fleet) expectGapOfCopy(want bool) {
	f.t.Helper()
	time.Sleep(5 * time.Second)
	if got := f.get(1, instant("kept", time.Now())).body; strings.Contains(got, "is a copy") != want || !strings.Contains(got, "kept") {
		f.t.Fatalf("want the sample, with a gap: %t; got %s", want, got)
	}
}

func TestMembersMoveByCopies(t *testing.T) {
	needBirths(t)
	withFleet(t, layout{shards: []int{3}}, func(f *fleet) {
		f.write(1, "kept 1\n")
		for i := 1; i <= 3; i++ {
			f.moveFolders(i)
		}
		f.expectGapOfCopy(false)
		f.moveFolders(1, 2, 3)
		f.expectGapOfCopy(true)
	})
}

func TestOnlyMemberOfAShardNoticesItsCopy(t *testing.T) {
	needBirths(t)
	withFleet(t, layout{shards: []int{1, 1}}, func(f *fleet) {
		f.write(1, "kept 1\n")
		f.moveFolders(2)
		f.expectGapOfCopy(true)
	})
}

func TestMarkedSnapshotThatVotesListsAGap(t *testing.T) {
	withFleet(t, layout{shards: []int{3}}, func(f *fleet) {
		f.write(1, "kept 1\n")
		time.Sleep(time.Second)
		f.stop(1)
		older := f.copyFolder(2)
		f.write(3, "lost 1\n")
		f.stop(2, 3)
		keepBirth(f.nodes[2].folder, older)
		f.must(os.Remove(filepath.Join(older, "store", "LOCK")))
		f.nodes[2].folder = older
		f.start(1, 2)
		f.awaitReady(1, 2)
		f.expectGapOfCopy(true)
	})
}
