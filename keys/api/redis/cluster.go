package redis

import (
	"context"
	"crypto/sha1"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/keys/redisdb"
	"github.com/varve-db/varve/keys/unit"
)

// Node is a node as the clients of a cluster reach it.
type Node struct {
	Name string
	Host string // empty: the address at which the client has reached this node
	Port int
	Down bool
}

// Shard is a master with its replicas.
type Shard struct {
	Number placement.Number
	Own    bool // Its master is this node.
	Slots  placement.Set
	Nodes  []Node // the master first; none if no address is known
}

// Cluster connects a Server to the shards. Its functions are called under the lock.
type Cluster struct {
	// Row says which slots this shard serves.
	Row func() *unit.Row
	// Shards says where clients find the others. The result is not changed.
	Shards func() []Shard
	// Further says that this is not the first shard, so only the clients of its slots call its functions.
	Further bool
}

// clusterState is what a Server keeps for the clients of the cluster listener.
type clusterState struct {
	Cluster
	database int // in the Set
	channels channels
	owned    placement.Set // at the last followRowLocked
	exports  []*Export
	arriving placement.Set // the slots of which Import has stored copies
	outbox   []byte        // messages for the other shards
	posted   chan struct{} // has an element while outbox may have messages
}

// ServeClusterConn is ServeConn for a client of the cluster listener. Replica names the node of this
// shard that relays the client. It is empty for a client that has come to this node.
func (s *Server) ServeClusterConn(ctx context.Context, conn net.Conn, replica string) {
	k := &clusterSession{replica: replica}
	c := &session{cluster: k, database: s.cluster.database}
	c.call.Hide = k.hides
	c.call.MayHide = k.mayHide
	s.serveSession(ctx, conn, c)
}

// databases returns the numbers in the Set of the databases that the session can select.
func (c *session) databases() (first, end int) {
	if c.cluster != nil {
		return c.server.cluster.database, c.server.cluster.database + 1
	}
	return 0, c.server.set.Databases()
}

// selected returns the number by which the client knows its database.
func (c *session) selected() int {
	first, _ := c.databases()
	return c.database - first
}

func (c *session) mode() string { return []string{"standalone", "cluster"}[oneIf(c.cluster != nil)] }

func (c *session) atReplica() bool { return c.cluster != nil && c.cluster.replica != "" }

// port returns that of the listener to which the client has come.
func (c *session) port() int {
	if c.cluster == nil {
		return c.server.options.Port
	}
	_, self := c.myself()
	return self.Port
}

func clusterCommands() []row {
	rows := []row{
		{"readonly", 1, 0, func(c *session, _ [][]byte) { c.setReadOnly(true) }},
		{"readwrite", 1, 0, func(c *session, _ [][]byte) { c.setReadOnly(false) }},
		{"asking", 1, 0, func(c *session, _ [][]byte) { c.reply.OK() }},
		{"cluster|slots", 2, 0, (*session).clusterSlots},
		{"cluster|shards", 2, 0, (*session).clusterShards},
		{"cluster|nodes", 2, 0, (*session).clusterNodes},
		{"cluster|info", 2, 0, (*session).clusterInfo},
		{"cluster|myid", 2, 0, (*session).clusterMyID},
		{"cluster|myshardid", 2, 0, (*session).clusterMyShardID},
		{"cluster|keyslot", 3, inScripts, func(c *session, args [][]byte) { c.send(int(placement.KeySlot(args[2]))) }},
		{"cluster|countkeysinslot", 3, needsRead, (*session).clusterKeysInSlot},
		{"cluster|getkeysinslot", 4, needsRead, (*session).clusterKeysInSlot},
	}
	for i, r := range rows {
		rows[i].handle = func(c *session, args [][]byte) {
			if c.cluster == nil {
				c.reply.Error("ERR " + clusterDisabled)
			} else {
				r.handle(c, args)
			}
		}
	}
	return rows
}

func (c *session) setReadOnly(on bool) {
	c.cluster.readOnly = on
	c.reply.OK()
}

func (n Node) id() string { return fmt.Sprintf("%x", sha1.Sum([]byte(n.Name))) }

// myself returns the node to which the client has come, and the master of its shard.
func (c *session) myself() (master, self Node) {
	shards := c.server.cluster.Shards()
	nodes := shards[slices.IndexFunc(shards, func(s Shard) bool { return s.Own })].Nodes
	if c.cluster.replica == "" {
		return nodes[0], nodes[0]
	}
	if i := slices.IndexFunc(nodes, func(n Node) bool { return n.Name == c.cluster.replica }); i >= 0 {
		return nodes[0], nodes[i]
	}
	return nodes[0], Node{Name: c.cluster.replica}
}

func (c *session) clusterMyShardID([][]byte) {
	shards := c.server.cluster.Shards()
	own := shards[slices.IndexFunc(shards, func(s Shard) bool { return s.Own })]
	c.send(fmt.Sprintf("%040x", int(own.Number)))
}

func (c *session) clusterMyID([][]byte) {
	_, self := c.myself()
	c.send(self.id())
}

// slotRanges returns the first and the last slot of each run.
func slotRanges(slots *placement.Set) (ranges [][2]int) {
	for slot := range slots.All() {
		if last := len(ranges) - 1; last >= 0 && ranges[last][1] == int(slot)-1 {
			ranges[last][1]++
		} else {
			ranges = append(ranges, [2]int{int(slot), int(slot)})
		}
	}
	return ranges
}

func (c *session) clusterSlots([][]byte) {
	var entries array
	for _, shard := range c.server.cluster.Shards() {
		var nodes array
		for i, n := range shard.Nodes {
			if i == 0 || !n.Down {
				nodes = append(nodes, array{c.hostOf(n), n.Port, n.id(), pairs{}})
			}
		}
		for _, r := range slotRanges(&shard.Slots) {
			if len(nodes) > 0 {
				entries = append(entries, append(array{r[0], r[1]}, nodes...))
			}
		}
	}
	slices.SortFunc(entries, func(a, b any) int { return a.(array)[0].(int) - b.(array)[0].(int) })
	c.send(entries)
}

func (c *session) clusterShards([][]byte) {
	var entries array
	for _, shard := range c.server.cluster.Shards() {
		var slots, nodes array
		for _, r := range slotRanges(&shard.Slots) {
			slots = append(slots, r[0], r[1])
		}
		for i, n := range shard.Nodes {
			nodes = append(nodes, pairs{
				"id", n.id(), "port", n.Port, "ip", c.hostOf(n), "endpoint", c.hostOf(n), "hostname", "",
				"role", []string{"master", "replica"}[min(i, 1)], "replication-offset", 0,
				"health", []string{"online", "fail"}[oneIf(n.Down)],
			})
		}
		if len(nodes) > 0 {
			entries = append(entries, pairs{"slots", slots, "nodes", nodes})
		}
	}
	c.send(entries)
}

// clusterNodes gives each shard its number for an epoch, and each node 0 for the port of Redis's bus.
func (c *session) clusterNodes([][]byte) {
	_, self := c.myself()
	var text []byte
	for _, shard := range c.server.cluster.Shards() {
		for i, n := range shard.Nodes {
			flags := flagNames([]flag{{"myself", n.Name == self.Name}, {"master", i == 0}, {"slave", i > 0}, {"fail", n.Down}})
			master, slots := shard.Nodes[0].id(), ""
			if i == 0 {
				master = "-"
				slots = strings.TrimRight(" "+strings.ReplaceAll(shard.Slots.String(), ",", " "), " ")
			}
			text = fmt.Appendf(text, "%s %s:%d@0 %s %s 0 0 %d %s%s\n", n.id(), c.hostOf(n), n.Port,
				strings.Join(flags, ","), master, shard.Number, []string{"connected", "disconnected"}[oneIf(n.Down)], slots)
		}
	}
	c.reply.Verbatim("txt", string(text))
}

func (c *session) clusterInfo([][]byte) {
	var served, nodes, size int
	var epoch, own placement.Number
	for _, shard := range c.server.cluster.Shards() {
		if len(shard.Nodes) > 0 && !shard.Nodes[0].Down {
			served += shard.Slots.Len()
		}
		if shard.Own {
			own = shard.Number
		}
		epoch = max(epoch, shard.Number)
		nodes += len(shard.Nodes)
		size += oneIf(!shard.Slots.Empty())
	}
	c.reply.Verbatim("txt", infoLines(pairs{
		"cluster_state", []string{"fail", "ok"}[oneIf(served == placement.Slots)], "cluster_slots_assigned", placement.Slots,
		"cluster_slots_ok", served, "cluster_slots_pfail", 0, "cluster_slots_fail", placement.Slots - served,
		"cluster_known_nodes", nodes, "cluster_size", size, "cluster_current_epoch", epoch, "cluster_my_epoch", own,
	}))
}

// clusterKeysInSlot is COUNTKEYSINSLOT and GETKEYSINSLOT.
func (c *session) clusterKeysInSlot(args [][]byte) {
	slot, ok := c.integer(args[2], notInteger)
	lists, most := len(args) == 4, int64(0)
	if ok && lists {
		most, ok = c.integer(args[3], notInteger)
	}
	if !ok {
		return
	}
	if slot < 0 || slot >= placement.Slots || most < 0 {
		c.reply.Error([]string{"ERR Invalid slot", "ERR Invalid slot or number of keys"}[oneIf(lists)])
		return
	}
	var names []string
	count := int64(0)
	_, err := c.server.set.DB(c.database).FindKey(func(key []byte) bool {
		if int64(placement.KeySlot(key)) == slot && !c.cluster.hides(key) {
			if count++; count <= most {
				names = append(names, string(key))
			}
		}
		return lists && count >= most
	})
	c.held.refusable = true
	switch {
	case err != nil:
		c.reply.Error("IOERR cannot load keys from disk: " + err.Error())
	case lists:
		c.send(names)
	default:
		c.send(count)
	}
}

// keySpecs describes the keys of a command as COMMAND does. Keys that move are left to COMMAND GETKEYS.
func (cmd *command) keySpecs() (specs array) {
	flags := statusSet{"RW"}
	switch {
	case cmd.Group == "pubsub":
		flags = statusSet{"not_key"}
	case !cmd.mayWrite():
		flags = statusSet{"RO"}
	}
	if cmd.FirstKey > 0 {
		last := cmd.LastKey
		if last > 0 {
			last -= cmd.FirstKey
		}
		specs = append(specs, pairs{
			"flags", flags, "begin_search", pairs{"type", "index", "spec", pairs{"index", cmd.FirstKey}},
			"find_keys", pairs{"type", "range", "spec", pairs{"lastkey", last, "keystep", cmd.KeyStep, "limit", 0}},
		})
	}
	if cmd.Flags&redisdb.MovableKeys != 0 {
		unknown := pairs{"type", "unknown", "spec", pairs{}}
		specs = append(specs, pairs{"flags", flags, "begin_search", unknown, "find_keys", unknown})
	}
	return specs
}
