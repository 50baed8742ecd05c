package report

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/ingest"
	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/tsdb"
)

// The limits are those of the shipped alerts.
const (
	stalledSecondsMax     = 3600
	memberClockSecondsMax = 10
)

// ForJobs returns a context whose jobs are findings while they keep failing or stall.
func (s *Service) ForJobs(ctx context.Context) context.Context {
	if s.o.ReadOnly {
		return ctx
	}
	return s.jobs.Context(ctx)
}

// lacksLeader reports whether an error is about the leader, of which the line cluster tells.
func lacksLeader(err error) bool {
	u, unreached := errors.AsType[*call.Unreached](err)
	if unreached && errors.Is(u.Last, context.DeadlineExceeded) && !errors.Is(u.Last, call.ErrUnsent) {
		return false // The node has sent heartbeats and no reply, so the line cluster may say ok.
	}
	return slices.ContainsFunc([]error{
		lead.ErrNoLeader, lead.ErrIncomplete, lead.ErrUnreached, log.ErrNotLeader,
		kv.ErrNotLeader, kv.ErrUnconfirmed, tsdb.ErrFollowing, ingest.ErrUnconfirmed,
	}, func(target error) bool { return errors.Is(err, target) })
}

func (s *Service) failingJobs(l *line, _ context.Context) {
	node := cmp.Or(s.parts.Load().Name, "the server")
	for _, job := range s.jobs.Failing() {
		f := l.say(health.Warning, "job-keeps-failing", "The job %q keeps failing on %s", job.Name, node)
		f.Figure = "A job fails"
		f.Since = job.Since
		f.Details = details(job.Name + ": " + job.Error)
	}
	for _, job := range s.jobs.Stalled() {
		age := readable.Age(time.Since(job.Since).Seconds())
		f := l.say(health.Warning, "job-stalls", "The job %q has shown no progress for %s on %s", job.Name, age, node)
		f.Figure = "A job stalls"
		f.Since = job.Since
	}
}

// waits tells of work that is held up without an error. Peaks has the greatest magnitude of each gauge.
func (l *line) waits(node string, peaks map[string]float64) {
	for _, w := range []struct {
		gauge            string
		limit            float64
		part, kind, text string
	}{
		{"varve_retention_clock_ahead_seconds", 0, "disk", "clock", "doubts its clock, so retention waits for up to a day"},
		{"varve_retention_grace_partitions", 0, "disk", "retention-will-drop", "will drop samples when retention.grace ends"},
		{"varve_cluster_clock_ahead_seconds", memberClockSecondsMax, "cluster", "clock", "and another node have clocks over 10 s apart"},
		{"varve_server_overruled_settings", 0, "cluster", "settings-overruled", "has settings that its cluster overrules"},
		{"varve_cluster_shard_move_idle_seconds", stalledSecondsMax, "cluster", "move-waits", "has waited an hour for a move of history"},
		{"varve_deletion_waiting_seconds", stalledSecondsMax, "cluster", "deletion-waits", "has waited an hour for a shard's deletion"},
	} {
		// A member that corrects its clock has a problem of its own, which names it.
		named := w.gauge == "varve_cluster_clock_ahead_seconds" && peaks["varve_cluster_clock_correction_seconds"] > 0
		if peaks[w.gauge] > w.limit && !named {
			other := line{source: l.source, part: w.part}
			l.found = append(l.found, *other.say(health.Warning, w.kind, "%s %s", node, w.text))
		}
	}
}
