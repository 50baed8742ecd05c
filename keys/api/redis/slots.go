package redis

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/keys/api/redis/script"
	"github.com/varve-db/varve/keys/redisdb"
	"github.com/varve-db/varve/keys/unit"
)

// A request of a cluster's client takes one further step before it runs, in the same hold of the lock:
//
//  1. route reads the shard's row. The request, with its transaction or script, runs under that row.
//  2. It finds the one slot of the request's keys, and runs, redirects or holds the request.
//  3. admitKeys notes the keys that a command may change while their slot is exported.
//
// So whoever takes the lock after the row has frozen a slot finds every change of its keys noted.

// frozenMilliseconds is how long a request waits for the end of a move.
const frozenMilliseconds = 5000

const (
	crossSlot       = "CROSSSLOT Keys in request don't hash to the same slot"
	slotMoves       = "TRYAGAIN The slot is moving to another shard"
	readOnlyReplica = "READONLY You can't write against a read only replica."
)

// clusterSession is the further state of a client of the cluster listener.
type clusterSession struct {
	replica  string // the name of the node that relays the client; empty if it came to this one
	readOnly bool   // READONLY

	row     *unit.Row // of the running request
	keys    keyGroup  // of the running request
	scratch [][]byte

	heldBy    *unit.Row // the last row under which a request had to wait
	heldUntil time.Duration
}

// keyGroup sums up the keys of a request.
type keyGroup struct {
	slot                placement.Slot
	found, mixed        bool
	writes, onlyChannel bool
	err                 error // of the row, for the first key
}

// commandKeys appends the keys or shard channels of a request with a valid number of arguments.
func commandKeys(dst [][]byte, cmd *command, args [][]byte) [][]byte {
	if cmd.has(runsScript) {
		keys, _, _ := splitKeys(args, "")
		return append(dst, keys...)
	}
	if cmd.data != nil {
		return cmd.data.Keys(dst, args)
	}
	return cmd.Keys(dst, args)
}

func (k *clusterSession) gather(g *keyGroup, cmd *command, args [][]byte) {
	k.scratch = commandKeys(k.scratch[:0], cmd, args)
	g.writes = g.writes || cmd.mayWrite() && cmd.Group != "pubsub"
	for _, key := range k.scratch {
		if slot := placement.KeySlot(key); !g.found {
			g.slot = slot
			g.found = true
			g.onlyChannel = cmd.Group == "pubsub"
			g.err = k.row.Key(key)
		} else if slot != g.slot {
			g.mixed = true
		}
	}
	k.forgetScratch()
}

func (k *clusterSession) forgetScratch() {
	const keptMax = 1024
	clear(k.scratch)
	if cap(k.scratch) > keptMax {
		k.scratch = nil
	}
}

// needsMaster reports whether a client of a replica has to take a request to the master.
func (k *clusterSession) needsMaster(g *keyGroup) bool {
	return k.replica != "" && (g.writes || !k.readOnly && !g.onlyChannel)
}

// route returns the error that sends a request elsewhere, or that the request has to wait.
func (c *session) route(cmd *command, args [][]byte) (refusal string, waits bool) {
	s, k, t := c.server, c.cluster, &c.transaction
	if c.link.parser.Guest || !c.permits(cmd, args) {
		return "", false
	}
	k.row = s.cluster.Row()
	k.keys = keyGroup{}
	exec := t.open && cmd.Name == "exec"
	k.gather(&k.keys, cmd, args)
	for rest := t.requests; exec && len(rest) > 0; {
		size, _ := t.parser.Next(rest) // queue wrote it
		queued, _ := s.commands.resolve(t.parser.Args)
		k.gather(&k.keys, queued, t.parser.Args)
		rest = rest[size:]
	}
	refusal = c.redirection(cmd)
	switch {
	case refusal == slotMoves && c.holdsForMove():
		return "", true
	case exec && refusal != "":
		c.endTransaction()
	case exec:
		for _, watched := range t.watched { // another shard may have changed it
			t.conflict = t.conflict || k.row.Key([]byte(watched.key)) != nil
		}
	}
	return refusal, false
}

func (c *session) redirection(cmd *command) string {
	writesAtReplica := c.atReplica() && cmd.Flags&redisdb.Write != 0 && cmd.Name != "script|flush"
	switch g := &c.cluster.keys; {
	case !g.found && writesAtReplica:
		return readOnlyReplica
	case g.mixed:
		return crossSlot
	case !g.found, g.err == nil && !c.cluster.needsMaster(g):
		return ""
	case g.err == nil, errors.Is(g.err, unit.ErrElsewhere):
		return c.moved(g.slot, g.err == nil)
	case errors.Is(g.err, unit.ErrFrozen) && !errors.Is(g.err, unit.ErrQuarantined):
		return slotMoves
	default:
		return "CLUSTERDOWN " + g.err.Error()
	}
}

// moved names the master of a slot. Own is what the row says, which the map may not say yet.
func (c *session) moved(slot placement.Slot, own bool) string {
	shards := c.server.cluster.Shards()
	for i := range shards {
		shard := &shards[i]
		switch {
		case shard.Own != own, !own && !shard.Slots.Has(slot):
		case len(shard.Nodes) == 0:
			return "CLUSTERDOWN Hash slot not served"
		default:
			return fmt.Sprintf("MOVED %d %s:%d", slot, c.hostOf(shard.Nodes[0]), shard.Nodes[0].Port)
		}
	}
	return slotMoves
}

func (c *session) hostOf(n Node) string {
	if n.Host != "" {
		return n.Host
	}
	host, _, _ := net.SplitHostPort(c.about.localAddress)
	return host
}

// redirects reports whether route has made a refusal, which EXEC passes on as it is.
func redirects(refusal string) bool {
	code, _, _ := strings.Cut(refusal, " ")
	return code == "MOVED" || code == "CROSSSLOT" || code == "TRYAGAIN" || code == "CLUSTERDOWN"
}

// holdsForMove reports whether a request may wait longer. SlotsChanged or a timer wakes the session.
func (c *session) holdsForMove() bool {
	s, k := c.server, c.cluster
	if k.heldBy != k.row {
		k.heldBy = k.row
		k.heldUntil = s.uptime() + duration(frozenMilliseconds)
		time.AfterFunc(duration(frozenMilliseconds), c.link.wake)
	}
	return s.uptime() < k.heldUntil
}

// scriptRefusal says why a script may not run a command on this node, or returns "".
func (c *session) scriptRefusal(cmd *command, args [][]byte, flags script.Flags) string {
	k := c.cluster
	var g keyGroup
	switch k.gather(&g, cmd, args); {
	case k.replica != "" && cmd.Flags&redisdb.Write != 0:
		return readOnlyReplica
	case !g.found:
	case g.mixed || g.err != nil || k.needsMaster(&g):
		return "ERR Script attempted to access a non local key in a cluster node"
	case flags&script.Declared == 0 || flags&script.AllowCrossSlot != 0:
	case !k.keys.found:
		k.keys = g
	case k.keys.slot != g.slot:
		return "ERR Script attempted to access keys that do not hash to the same slot"
	}
	return ""
}

// admitKeys prepares a data command, or says why it cannot run in a cluster.
func (c *session) admitKeys(cmd *command, args [][]byte) (refusal string) {
	k, all := c.cluster, c.server.cluster
	switch cmd.Name {
	case "move":
		return "ERR MOVE is not allowed in cluster mode"
	case "copy":
		if n, named := cmd.data.OtherDatabase(args); named && n != 0 {
			return "ERR Copying to another database is not allowed in cluster mode"
		}
	case "sort", "sort_ro":
		refusal = sortRefusal(args)
	case "flushdb":
		refusal = c.flushRefusal()
	}
	if len(all.exports) > 0 && cmd.Flags&(redisdb.Write|redisdb.MayReplicate) != 0 {
		k.scratch = cmd.data.Keys(k.scratch[:0], args)
		for _, key := range k.scratch {
			all.noteChange(key)
		}
		k.forgetScratch()
	}
	return refusal
}

// sortRefusal refuses patterns that may name keys outside the slot of the sorted key.
func sortRefusal(args [][]byte) string {
	const denied = " option of SORT denied in Cluster mode when keys formed by the pattern may be in different slots."
	slot := placement.KeySlot(args[1])
	for i := 2; i+1 < len(args); i++ {
		switch pattern := args[i+1]; {
		case is(args[i], "get") && string(pattern) != "#" && !staysInSlot(pattern, slot):
			return "ERR GET" + denied
		case is(args[i], "by") && bytes.IndexByte(pattern, '*') >= 0 && !staysInSlot(pattern, slot):
			return "ERR BY" + denied
		case is(args[i], "get"), is(args[i], "by"), is(args[i], "store"):
			i++
		}
	}
	return ""
}

// staysInSlot reports whether all keys of a pattern are in a slot. A hash tag has to end before the first wildcard.
func staysInSlot(pattern []byte, slot placement.Slot) bool {
	if wildcard := bytes.IndexAny(pattern, `*?[\`); wildcard >= 0 {
		pattern = pattern[:wildcard]
		if _, tag, _ := bytes.Cut(pattern, []byte("{")); bytes.IndexByte(tag, '}') <= 0 {
			return false
		}
	}
	return placement.KeySlot(pattern) == slot
}

// flushRefusal keeps a flush from the keys of a move: this shard may have the only copy of some.
func (c *session) flushRefusal() string {
	if c.cluster.row.Attempt != 0 {
		return "TRYAGAIN Slots are moving to or from this shard"
	}
	return ""
}

// hides reports whether a key is a copy that a move has brought or left.
func (k *clusterSession) hides(key []byte) bool { return errors.Is(k.row.Key(key), unit.ErrElsewhere) }

// mayHide reports whether the shard may have such copies.
func (k *clusterSession) mayHide() bool { return !k.row.Whole() && (k.row.Attempt != 0 || k.row.Stale) }

// SlotsChanged has to be called when the shard's row or the map has changed. It resumes the requests
// that wait for a move, and ends what clients wait for in slots that have left.
func (s *Server) SlotsChanged() {
	s.lock()
	defer s.unlock()
	s.followRowLocked()
}

func (s *Server) followRowLocked() {
	row := s.cluster.Row()
	lost := s.cluster.owned.Without(row.Owned)
	s.cluster.owned = row.Owned
	if !lost.Empty() {
		s.invalidateAll()
	}
	s.endImportLocked(row.Owned.Without(row.Frozen))
	for _, c := range s.clients.byID {
		if c.cluster == nil {
			continue
		}
		if c.cluster.heldUntil > s.uptime() {
			c.link.wake()
		}
		c.leaveSlots(row)
	}
}

func (c *session) leaveSlots(row *unit.Row) {
	left := func(key string) bool { return errors.Is(row.Key([]byte(key)), unit.ErrElsewhere) }
	if b := c.blocked; b != nil && left(string(b.Keys[0])) {
		c.messages().Error(c.moved(placement.KeySlot(b.Keys[0]), false))
		c.unblock()
	}
	for _, watched := range c.transaction.watched {
		c.transaction.conflict = c.transaction.conflict || left(watched.key)
	}
	for name := range c.subscriptions[shardChannel] {
		if left(name) {
			c.leaveChannel(shardChannel, name)
			w := c.messages()
			w.Push(3)
			w.BulkString("sunsubscribe")
			w.BulkString(name)
			w.Int(int64(len(c.subscriptions[shardChannel])))
		}
	}
}
