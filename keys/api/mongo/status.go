package mongo

import (
	"context"
	"runtime/metrics"
	"strconv"
)

func (r *request) serverStatus(context.Context) error {
	s, now := r.server, r.server.options.Now()
	var all, others int64
	for _, c := range s.sortedCommands() {
		n := c.counts.calls.Load()
		if all += n; !listed("insert find update delete getMore", c.name) {
			others += n
		}
	}
	calls := func(name string) int64 { return s.commands[name].counts.calls.Load() }
	up, connected := now.Sub(s.started), int(s.clients.Load())
	r.reply("host", s.options.Host, "version", version, "process", "varve", "localTime", now,
		"uptime", float64(int64(up.Seconds())), "uptimeMillis", up.Milliseconds(), "uptimeEstimate", int64(up.Seconds()),
		"connections", object("current", connected, "available", s.connectionsMax()-connected, "totalCreated", s.lastConnection.Load()),
		"opcounters", object("insert", calls("insert"), "query", calls("find"), "update", calls("update"),
			"delete", calls("delete"), "getmore", calls("getMore"), "command", others),
		"network", object("bytesIn", s.bytesIn.Load(), "bytesOut", s.bytesOut.Load(), "numRequests", all),
		"storageEngine", object("name", "varve", "persistent", true),
		"metrics", object("cursor", object("open", object("total", s.cursors.count()))))
	if s.options.ReplicaSet != "" {
		leads := !s.clustered() || r.group().View().Here
		r.reply("repl", object(append(r.membership(leads), "ismaster", leads, "isWritablePrimary", leads)...))
	}
	readers, writers := s.active()
	r.reply("globalLock", object("totalTime", up.Microseconds(), // There is no such lock, so nobody waits for it.
		"currentQueue", object("total", 0, "readers", 0, "writers", 0),
		"activeClients", object("total", readers+writers, "readers", readers, "writers", writers)))
	heap := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(heap)
	mapped, released := int(heap[0].Value.Uint64()>>20), int(heap[1].Value.Uint64()>>20)
	r.reply("mem", object("bits", strconv.IntSize, "resident", mapped-released, "virtual", mapped, "supported", true,
		"note", "only the memory of Go's runtime; process_resident_memory_bytes has all"))
	return nil
}

// active counts the running commands.
func (s *Server) active() (readers, writers int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.connections {
		if o := c.running.Load(); o != nil && o.writes {
			writers++
		} else if o != nil {
			readers++
		}
	}
	return readers, writers
}
