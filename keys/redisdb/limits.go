package redisdb

import (
	"github.com/varve-db/varve/keys/redisdb/arena"
	"github.com/varve-db/varve/keys/redisdb/effect"
)

const (
	// overdraftBytesMax is how far a transaction or script may exceed the memory limit. A short
	// command such as SETRANGE or COPY can add 64 MiB and more.
	overdraftBytesMax = 256 << 20
	// effectBytesMax bounds the effects of a transaction or script, which wait in memory.
	effectBytesMax = 512 << 20
	// Nothing interrupts a command. These bound the members that a set operation visits beyond
	// those of its inputs, and the bytes that BITOP reads. Each takes some seconds.
	visitsMax, bitBytesMax = 1 << 27, 8 << 30
	// visitBytes of a long member count as one visit.
	visitBytes = 256
	// sortBytesMax bounds the patterns, names and weights that SORT reads for BY and GET.
	sortBytesMax = 4 << 30
	// readerNameBytesMax bounds the names of groups and consumers, which every delivery repeats.
	readerNameBytesMax = 1024
)

// roomIn reports whether the command may add data to db. It evicts if necessary.
func (r *request) roomIn(db *DB) bool {
	return r.call.AllowOOM && db.ownBytes()-db.options.MaxMemory-db.evictor.excess <= overdraftBytesMax || db.makeRoom()
}

// checkEffects refuses a further write of a transaction or script that has logged too much in db.
func (r *request) checkEffects(db *DB) {
	r.failIf(r.call.AllowOOM && !r.call.Retry && db.effects.Len() > r.effectBytesMax,
		"ERR the transaction or script has written more than the limit of 512 MiB")
}

func (r *request) checkReaderName(i int) {
	r.failIf(len(r.args[i]) > readerNameBytesMax, "ERR name of a group or consumer is longer than the limit of 1024 bytes")
}

// checkClaimSize refuses an XCLAIM whose IDs, the arguments [from, to), make too large a reply.
func (r *request) checkClaimSize(c *collection, from, to int) {
	var size int64
	for i := from; i < to; i++ {
		if _, ref := c.findID(c.order, r.exactID(i)); ref != 0 {
			size += r.db.arena.Size(ref)
		}
	}
	r.failIf(size > repeatedBytesMax, errReplySize)
}

// checkHistorySize refuses an XREADGROUP that reads the pending entries of a stream too often.
// Each repetition counts with the size of its whole stream.
func (r *request) checkHistorySize(cursors []streamCursor) {
	var size int64
	seen := map[*collection]bool{}
	for _, s := range cursors {
		if s.group == nil || s.after == lastStreamID {
			continue
		}
		if seen[s.collection] {
			size += s.bytes
		}
		seen[s.collection] = true
	}
	r.failIf(size > repeatedBytesMax, errReplySize)
}

// checkVisits refuses a set operation that would visit its members too often.
func (r *request) checkVisits(a *algebra) {
	if len(a.inputs) == 0 {
		return
	}
	var visits int64
	smallest := a.inputs[0]
	for _, input := range a.inputs {
		visits += input.visits()
		if input.len() < smallest.len() {
			smallest = input
		}
	}
	switch a.operation {
	case intersection:
		visits = smallest.visits() * int64(len(a.inputs))
	case difference:
		visits = a.inputs[0].visits() * int64(len(a.inputs))
	}
	if visits <= visitsMax {
		return
	}
	seen := map[arena.Ref]bool{}
	for _, input := range a.inputs {
		if !seen[input.owner] {
			seen[input.owner] = true
			visits -= input.visits()
		}
	}
	r.failIf(visits > visitsMax, errVisits)
}

// visits returns what one pass over the members counts for.
func (c *collection) visits() int64 { return max(int64(c.len()), c.bytes/visitBytes) }

// checkSortBytes counts bytes that a SORT reads, and reports whether it may go on.
func (r *request) checkSortBytes(o *sortOptions, bytes int) bool {
	o.bytes += int64(bytes)
	return !r.failIf(o.bytes > sortBytesMax, "ERR BY and GET of SORT read more than the limit of 4 GiB")
}

// checkBitBytes refuses a BITOP whose keys have too many bytes.
func (r *request) checkBitBytes(keys [][]byte) {
	var size int64
	for _, key := range keys {
		if e := r.db.find(key); e.exists() && e.kind() == effect.String {
			size += int64(len(e.payload()))
		}
	}
	r.failIf(size > bitBytesMax, "ERR the keys of BITOP have more than the limit of 8 GiB")
}
