package record

import (
	"context"
	"testing"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
)

// garbageCounter is a store that adds up what is reported to its Disk.
type garbageCounter struct {
	kv.Store
	kv.NoDisk
	deleted, overwritten int
}

func (c *garbageCounter) Disk() kv.Disk                  { return c }
func (c *garbageCounter) Garbage(_ []byte, size int)     { c.deleted += size }
func (c *garbageCounter) Overwritten(_ []byte, size int) { c.overwritten += size }

func TestOnlyWhatAKeyLosesCountsAsDeleted(t *testing.T) {
	counter := &garbageCounter{Store: memkv.New(memkv.Options{})}
	s := New(counter, Options{})
	defer s.Close()
	space, key := NewKeyspace([]byte("a")), []byte("k")
	empty := len(space.row(key)) + recordHeaderBytes
	// A write whose caller may leave reports its garbage after it has returned.
	ctx := context.WithoutCancel(t.Context())
	for i, step := range []struct {
		action                     Action
		size, deleted, overwritten int
	}{
		{Put, 100, 0, 0},
		{Put, 300, 0, empty + 100},
		{Put, 20, 280, empty + 20},
		{Delete, 0, empty + 20, 0},
	} {
		counter.deleted, counter.overwritten = 0, 0
		_, err := s.Write(ctx, &Operation{Action: step.action, Space: space, Key: key, Value: make([]byte, step.size)})
		if err != nil || counter.deleted != step.deleted || counter.overwritten != step.overwritten {
			t.Errorf("step %d: %d deleted, %d overwritten, %v; want %+v", i, counter.deleted, counter.overwritten, err, step)
		}
	}
}
