package redisdb

import (
	"bytes"
	"encoding/binary"

	"github.com/varve-db/varve/keys/redisdb/arena"
	"github.com/varve-db/varve/keys/redisdb/effect"
)

// scannedShare is the least part of a sorted set that is logged as a range. A checkpoint reads all
// its rows to find the members.
const scannedShare = 512

// cutRange is deleteRange whose time and effects do not grow with the range. Tick frees the elements.
func (c *collection) cutRange(from, to int) {
	db, n := c.db, to-from
	scored := c.kind == effect.SortedSet
	if n < db.options.LargeElements || !c.exists() || !db.mayFreeLater() || scored && n < c.len()/scannedShare {
		c.deleteRange(from, to)
		return
	}
	c.unpack()
	relog := db.effects.Muted || c.leavesLittle(from, to)
	if scored && !c.index.Hide(c.wasTrimmed) {
		c.deleteRange(from, to)
		return
	}
	first, last := c.boundAt(from), c.boundAt(to-1)
	estimate := c.bytes / int64(c.len()) * int64(n)
	c.bytes -= estimate
	db.recycler.add(disposal{from: c, scrap: c.order.Cut(from, to), bytes: estimate})
	switch {
	case relog:
		db.Rewrite(c.name())
	case scored:
		c.log(effect.RemoveScores, first, last)
	default:
		c.log(effect.RemoveCells, first, last)
	}
}

// leavesLittle reports whether the cells outside a range are cheap to log anew.
func (c *collection) leavesLittle(from, to int) bool {
	if c.len()-(to-from) >= c.db.options.LargeElements || c.stream != nil && len(c.stream.groups) > 0 {
		return false
	}
	var size int64
	for _, side := range [][2]int{{0, from}, {to, c.len()}} {
		for _, item := range c.order.Range(side[0], side[1], false) {
			size += c.db.arena.Size(item.Ref)
		}
	}
	return size < c.db.largeBytes()
}

// boundAt returns how a range names the element at rank.
func (c *collection) boundAt(rank int) (bound []byte) {
	item := c.order.At(rank)
	if c.kind != effect.Stream {
		bound = binary.BigEndian.AppendUint64(bound, item.Key)
	}
	return append(bound, c.db.arena.Name(item.Ref)...)
}

// wasTrimmed reports whether a member in the index of a sorted set only waits to be freed.
func (c *collection) wasTrimmed(ref arena.Ref) bool {
	rank := c.order.Rank(c.db.arena, scoreKey(c.scoreAt(ref)), c.db.arena.Name(ref))
	return rank == c.len() || c.order.At(rank).Ref != ref
}

// removeCovered repeats the effect of a trim.
func (c *collection) removeCovered(e *effect.Effect) {
	var covered [][]byte
	c.cells(func(cell, value []byte) {
		if e.Covers(cell, value) {
			covered = append(covered, bytes.Clone(cell))
		}
	})
	for _, cell := range covered {
		c.removeCell(cell)
	}
}
