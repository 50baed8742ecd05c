package redis

import (
	"fmt"
	"math"

	"github.com/varve-db/varve/keys/redisdb"
)

func (s *Server) databaseNumber(arg []byte) (n int, problem string) {
	switch number, ok := redisdb.ParseInt(arg); {
	case !ok:
		return 0, notInteger
	case number < math.MinInt32 || number > math.MaxInt32:
		return 0, "ERR value is out of range, value must between -2147483648 and 2147483647"
	case number < 0 || number >= int64(s.set.Databases()):
		return 0, noSuchDatabase
	default:
		return int(number), ""
	}
}

func (c *session) selectDatabase(args [][]byte) {
	n, problem := c.server.databaseNumber(args[1])
	if c.cluster != nil && (n != 0 || problem == noSuchDatabase) {
		problem = "ERR SELECT is not allowed in cluster mode"
	}
	if c.okUnless(problem); problem == "" && c.cluster == nil {
		c.database = n
	}
}

func (c *session) flushAll(args [][]byte) {
	if !flushMode(args[1:]) {
		c.reply.Error(syntaxError)
		return
	}
	if c.cluster != nil {
		if refusal := c.flushRefusal(); refusal != "" {
			c.reply.Error(refusal)
			return
		}
	}
	var prepared []func()
	for n, end := c.databases(); n < end; n++ {
		if c.server.Replicated(n) {
			continue
		}
		apply, err := c.server.set.DB(n).PrepareClear(c.server.set.Stamp())
		if err != nil {
			c.reply.Error(fmt.Sprintf("ERR database %d: %v", n, err))
			return
		}
		prepared = append(prepared, apply)
	}
	c.server.invalidateOnce(func() {
		for _, apply := range prepared {
			apply()
		}
	})
	c.reply.OK()
}

func (c *session) swapDatabases(args [][]byte) {
	a, firstProblem := c.server.databaseNumber(args[1])
	b, secondProblem := c.server.databaseNumber(args[2])
	switch {
	case c.cluster != nil:
		c.reply.Error("ERR SWAPDB is not allowed in cluster mode")
	case firstProblem != "" && firstProblem != noSuchDatabase:
		c.reply.Error("ERR invalid first DB index")
	case secondProblem != "" && secondProblem != noSuchDatabase:
		c.reply.Error("ERR invalid second DB index")
	case firstProblem != "" || secondProblem != "":
		c.reply.Error(noSuchDatabase)
	case a == b:
		c.reply.OK()
	default:
		c.okUnless(c.server.swap(a, b))
	}
}

func (s *Server) swap(a, b int) (problem string) {
	if err := s.set.Swap(a, b); err != nil {
		return "ERR " + err.Error()
	}
	s.installHooks()
	s.invalidateOnce(func() {
		for _, n := range []int{a, b} {
			s.keysReplaced(n, s.set.DB(a))
			s.keysReplaced(n, s.set.DB(b))
		}
	})
	return ""
}

func saveAndSay(status string) handler {
	return func(c *session, args [][]byte) {
		if len(args) > 2 || len(args) == 2 && !is(args[1], "schedule") {
			c.reply.Error(syntaxError)
			return
		}
		changes := c.server.totals().Changes
		var err error
		if c.unlocked(func() { err = c.server.set.Save() }); err != nil {
			c.reply.Error("ERR " + err.Error())
		} else {
			c.server.counters.savedChanges = changes
			c.reply.Simple(status)
		}
	}
}

func (c *session) lastSave([][]byte) { c.send(c.server.set.Persistence().LastSave.Unix()) }

func (c *session) role([][]byte) {
	if !c.atReplica() {
		c.send(array{"master", 0, array{}})
		return
	}
	master, _ := c.myself()
	c.send(array{"slave", c.hostOf(master), master.Port, "connected", 0})
}

func (c *session) time([][]byte) {
	now := c.server.options.Now()
	c.reply.Array(2)
	c.reply.BulkInt(now.Unix())
	c.reply.BulkInt(int64(now.Nanosecond() / 1000))
}

func (c *session) memoryUsage(args [][]byte) {
	for options := args[3:]; len(options) > 0; options = options[2:] {
		if len(options) < 2 || !is(options[0], "samples") {
			c.reply.Error(syntaxError)
			return
		} else if _, ok := c.integer(options[1], notInteger); !ok {
			return
		}
	}
	if bytes, ok := c.server.set.DB(c.database).Usage(args[2], c.server.set.Stamp()); ok {
		c.reply.Int(bytes)
	} else {
		c.reply.Null()
	}
}

func (c *session) memoryStats([][]byte) {
	total := c.server.totals()
	c.send(pairs{
		"peak.allocated", c.server.counters.peakBytes, "total.allocated", total.UsedBytes, "keys.count", total.Keys,
		"keys.bytes-per-key", total.UsedBytes / max(total.Keys, 1), "dataset.bytes", total.UsedBytes,
	})
}

// totals sums the statistics of all databases, and raises the peak of memory.
func (s *Server) totals() (total redisdb.Stats) {
	for n := range s.databases {
		stats := s.set.DB(n).Stats()
		total.Keys += stats.Keys
		total.UsedBytes += stats.UsedBytes
		total.Hits += stats.Hits
		total.Misses += stats.Misses
		total.Expired += stats.Expired
		total.ExpiredFields += stats.ExpiredFields
		total.Evicted += stats.Evicted
		total.Changes += stats.Changes
	}
	s.counters.peakBytes = max(s.counters.peakBytes, total.UsedBytes)
	return total
}
