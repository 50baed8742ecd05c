package redis

import (
	"bytes"

	"github.com/prometheus/client_golang/prometheus"
)

type disconnectReason int

const (
	reasonClients disconnectReason = iota
	reasonProtocol
	reasonInput
	reasonOutput
	reasonLog
	reasonPanic
	reasonIdle
)

var reasonNames = [...]string{"clients", "protocol", "input", "output", "log", "panic", "idle"}

type counters struct {
	connections, authFailures, limited int64
	disconnects                        [len(reasonNames)]int64
	peakBytes                          int64
	traffic                            trafficMeter
	errors                             map[string]*int64 // by code
}

// countError counts an error reply by its first word. Scripts invent codes, so those beyond the
// bounds count as ERR.
func (n *counters) countError(text []byte) {
	const codesMax, codeBytesMax = 128, 32
	text = text[:min(len(text), codeBytesMax)]
	end := bytes.IndexFunc(text, func(r rune) bool { return (r < 'A' || r > 'Z') && r != '_' })
	code := []byte("ERR")
	if end > 0 && text[end] == ' ' && (len(n.errors) < codesMax || n.errors[string(text[:end])] != nil) {
		code = text[:end]
	}
	if n.errors == nil {
		n.errors = map[string]*int64{}
	}
	if n.errors[string(code)] == nil {
		n.errors[string(code)] = new(int64)
	}
	*n.errors[string(code)]++
}

// Stats are a Server's totals.
type Stats struct {
	Clients, Blocked, Channels int
	Commands                   uint64
}

// Stats returns the present totals.
func (s *Server) Stats() Stats {
	s.lock()
	defer s.unlock()
	return s.statsLocked()
}

func (s *Server) statsLocked() Stats {
	stats := Stats{Clients: len(s.clients.byID), Blocked: s.clients.blocked}
	for kind, subscribers := range s.channels.subscribers {
		stats.Channels += len(subscribers)
		if s.cluster != nil {
			stats.Channels += len(s.cluster.channels.subscribers[kind])
		}
	}
	for _, cmd := range s.commands.sorted {
		stats.Commands += uint64(cmd.counts.calls)
	}
	return stats
}

func describeMetric(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc(name, help, labels, nil)
}

var (
	clientsMetric      = describeMetric("varve_redis_clients", "Connected Redis clients.")
	blockedMetric      = describeMetric("varve_redis_blocked_clients", "Redis clients that wait in a blocking command.")
	channelsMetric     = describeMetric("varve_redis_channels", "Channels and patterns with a subscriber.")
	connectionsMetric  = describeMetric("varve_redis_connections_total", "Connections of Redis clients.")
	disconnectsMetric  = describeMetric("varve_redis_disconnects_total", "Redis connections that the server closed, by the limit or failure.", "reason")
	authFailuresMetric = describeMetric("varve_redis_auth_failures_total", "Refused credentials of Redis clients.")
	limitedMetric      = describeMetric("varve_redis_rate_limited_total", "Redis commands refused because of a database's rate or client_rate.")
	slowMetric         = describeMetric("varve_redis_slow_commands_total", "Redis commands that entered the slow log.")
	commandsMetric     = describeMetric("varve_redis_commands_total", "Redis commands, those of scripts and refused ones included.", "command")
	errorsMetric       = describeMetric("varve_redis_command_errors_total", "Redis commands that returned an error.", "command")
	secondsMetric      = describeMetric("varve_redis_command_seconds_total", "Time in Redis commands, without waiting for keys or the log.", "command")
)

// collector reads the counters under the lock, so that commands need no atomic operations.
type collector struct{ server *Server }

func (c collector) Describe(out chan<- *prometheus.Desc) { prometheus.DescribeByCollect(c, out) }

func (c collector) Collect(out chan<- prometheus.Metric) {
	s, commands := c.server, c.server.commands.withUnknown()
	counts := make([]commandCounts, len(commands))
	s.lock()
	stats, counted, slow := s.statsLocked(), s.counters, s.slow.total
	for i, cmd := range commands {
		counts[i] = cmd.counts
	}
	s.unlock()

	for metric, value := range map[*prometheus.Desc]int{clientsMetric: stats.Clients, blockedMetric: stats.Blocked, channelsMetric: stats.Channels} {
		out <- prometheus.MustNewConstMetric(metric, prometheus.GaugeValue, float64(value))
	}
	counter := func(metric *prometheus.Desc, value float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(metric, prometheus.CounterValue, value, labels...)
	}
	counter(connectionsMetric, float64(counted.connections))
	counter(authFailuresMetric, float64(counted.authFailures))
	counter(limitedMetric, float64(counted.limited))
	counter(slowMetric, float64(slow))
	for reason, name := range reasonNames {
		counter(disconnectsMetric, float64(counted.disconnects[reason]), name)
	}
	for i, cmd := range commands {
		if n := counts[i]; n != (commandCounts{}) || cmd == s.commands.unknown {
			counter(commandsMetric, float64(n.calls+n.rejected), cmd.Name)
			counter(errorsMetric, float64(n.failed+n.rejected), cmd.Name)
			counter(secondsMetric, n.duration.Seconds(), cmd.Name)
		}
	}
}
