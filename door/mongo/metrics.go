package mongo

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// collector reads the counters of a Server.
type collector struct {
	server                                                        *Server
	connections, cursors, loginFailures, calls, failures, seconds *prometheus.Desc
	open, begun, committed, conflicts, expired                    *prometheus.Desc
}

func newCollector(s *Server) *collector {
	describe := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc(name, help, labels, nil)
	}
	return &collector{
		server:        s,
		connections:   describe("varve_mongo_connections", "Open connections of MongoDB clients."),
		cursors:       describe("varve_mongo_cursors", "Open cursors and change streams of MongoDB clients."),
		loginFailures: describe("varve_mongo_login_failures_total", "Logins of MongoDB clients that were refused."),
		calls:         describe("varve_mongo_commands_total", "MongoDB commands that were run.", "command"),
		failures:      describe("varve_mongo_command_failures_total", "MongoDB commands that failed as a whole.", "command"),
		seconds:       describe("varve_mongo_command_seconds_total", "Time that MongoDB commands took.", "command"),
		open:          describe("varve_mongo_open_transactions", "Open transactions of MongoDB clients."),
		begun:         describe("varve_mongo_transactions_total", "Transactions that MongoDB clients began."),
		committed:     describe("varve_mongo_transaction_commits_total", "MongoDB transactions that committed."),
		conflicts:     describe("varve_mongo_transaction_conflicts_total", "MongoDB transactions that ended in a write conflict."),
		expired:       describe("varve_mongo_transaction_timeouts_total", "MongoDB transactions that were aborted at their time limit."),
	}
}

// Describe implements prometheus.Collector.
func (c *collector) Describe(to chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{
		c.connections, c.cursors, c.loginFailures, c.calls, c.failures, c.seconds, c.open, c.begun, c.committed, c.conflicts, c.expired,
	} {
		to <- d
	}
}

// Collect implements prometheus.Collector. It leaves out commands that nobody has sent.
func (c *collector) Collect(to chan<- prometheus.Metric) {
	s := c.server
	to <- prometheus.MustNewConstMetric(c.connections, prometheus.GaugeValue, float64(s.clients.Load()))
	to <- prometheus.MustNewConstMetric(c.cursors, prometheus.GaugeValue, float64(s.cursors.count()))
	to <- prometheus.MustNewConstMetric(c.loginFailures, prometheus.CounterValue, float64(s.loginFailures.Load()))
	to <- prometheus.MustNewConstMetric(c.open, prometheus.GaugeValue, float64(s.sessions.count()))
	to <- prometheus.MustNewConstMetric(c.begun, prometheus.CounterValue, float64(s.sessions.begun.Load()))
	to <- prometheus.MustNewConstMetric(c.committed, prometheus.CounterValue, float64(s.sessions.committed.Load()))
	to <- prometheus.MustNewConstMetric(c.conflicts, prometheus.CounterValue, float64(s.sessions.conflicts.Load()))
	to <- prometheus.MustNewConstMetric(c.expired, prometheus.CounterValue, float64(s.sessions.expirations.Load()))
	for _, command := range s.sortedCommands() {
		if n := command.counts; n.calls.Load() > 0 {
			to <- prometheus.MustNewConstMetric(c.calls, prometheus.CounterValue, float64(n.calls.Load()), command.name)
			to <- prometheus.MustNewConstMetric(c.failures, prometheus.CounterValue, float64(n.failures.Load()), command.name)
			to <- prometheus.MustNewConstMetric(c.seconds, prometheus.CounterValue, time.Duration(n.nanoseconds.Load()).Seconds(), command.name)
		}
	}
}
