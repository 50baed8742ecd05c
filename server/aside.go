package server

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/varve-db/varve/cluster/aside"
	"github.com/varve-db/varve/kv/pebblekv"
)

// asideRoomMin is the room for writes that a store without a reserve gets.
const asideRoomMin = 16 << 20

// shelf has the stores that the node has set aside, and gives their room to the store in use.
type shelf struct {
	*aside.Shelf
	store atomic.Pointer[pebblekv.Store] // nil while there is none, as on a spare
}

func (n *Node) openShelf(folder string) *aside.Shelf {
	free := func(folder string) (uint64, error) {
		used, total := n.options.Disk(folder)
		if total == 0 {
			return 0, errors.New("the file system does not report its size")
		}
		return uint64(max(total-used, 0)), nil
	}
	return aside.Open(aside.Options{Folder: folder, Free: free, Now: n.options.Now, Log: n.log})
}

// keepShelf looks after the stores that are set aside, until stop is called.
func (n *Node) keepShelf(ctx context.Context) (stop func()) {
	ctx, end := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		n.folder.shelf.Run(ctx, n.folder.shelf.needed, func(stores []aside.Store) {
			if m := n.Member(); m != nil {
				m.PublishAside(stores)
			}
		})
	})
	return func() {
		end()
		running.Wait()
	}
}

// needed lies above the reserve, so that a store goes before a write is refused.
func (s *shelf) needed() int64 {
	store := s.store.Load()
	if store == nil {
		return 0
	}
	return max(store.Reserve()+store.Reserve()/2, asideRoomMin)
}

// diskForPlans is Options.Disk with the stores that are set aside as free space: they go when it is needed.
func (n *Node) diskForPlans(folder string) (used, total int64) {
	used, total = n.options.Disk(folder)
	return max(used-n.folder.shelf.Bytes(), 0), total
}
