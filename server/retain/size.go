package retain

import (
	"fmt"
	"time"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/retention"
	"github.com/varve-db/varve/server/config"
)

// The status tells of a size that keeps less than half of the longest retention, and warns below a tenth.
const toldShare, warnedShare = 2, 10

// SizeCut returns the millisecond before which retention.size has dropped samples that their age would keep,
// and a sentence that says so. The sentence is empty if there are none.
func (r *Retention) SizeCut() (before int64, text string) {
	db, limit := r.keeper.DB, r.Job.Policy().BytesMax
	before = db.Horizon()
	if limit == 0 || !db.HasHorizon() || before <= db.OldestKept() {
		return 0, ""
	}
	if !r.Job.HasDroppedFor(limit) {
		// With room to spare, earlier settings have dropped those samples.
		if parts, err := db.Partitions(); err != nil || retention.HasRoom(Partitions(parts, r.keeper.Known), limit) {
			return 0, ""
		}
	}
	return before, fmt.Sprintf("The limit retention.size=%s has dropped all samples before %s.",
		config.FormatSize(limit), gap.TimeText(before))
}

// evictionText says what an unusually large eviction will drop, and how to prevent it.
func evictionText(w *Waiting, h *retention.History, parts []retention.Partition) string {
	var stored uint64
	for _, p := range parts {
		stored += p.Bytes
	}
	reason := "That is unusually much"
	if h.Guard.Gradual {
		reason = "The history keeps getting shorter"
	}
	return fmt.Sprintf("The data has grown to %s, so retention.size=%s will drop %s, from %s to %s. "+
		"%s, so the drop waits until %s, or until the disk is nearly full. "+
		"To keep this history, raise retention.size, or delete the series that have grown.",
		terminal.Bytes(stored), config.FormatSize(h.Policy.BytesMax), w.amount(),
		w.Start.Format(time.RFC3339), w.End.Format(time.RFC3339), reason, w.Until.Format(time.RFC3339))
}

// forcedDrop says what a tight disk has dropped lately, or returns "".
func (r *Retention) forcedDrop() string {
	f := r.Job.History().Guard.Forced
	if !f.Recent(r.Job.Believed()) {
		return ""
	}
	return fmt.Sprintf("The disk was nearly full at %s, so retention.size has dropped %s (%s) without waiting for retention.grace. "+
		"All samples from %s to %s are gone.", f.At.Format(time.RFC3339), readable.Plural(f.Partitions, "partition"),
		terminal.Bytes(f.Bytes), gap.TimeText(f.Start), gap.TimeText(f.End))
}

// Findings reports a retention.size that has dropped without its grace, or that keeps little.
func (r *Retention) Findings() (all []health.Finding) {
	const steps = " See docs/metrics/RETENTION.md#limit-the-size"
	if text := r.forcedDrop(); text != "" {
		all = append(all, health.Finding{
			Part: "disk", Kind: "retention-dropped", Severity: health.Warning, Link: "#/storage", Text: text,
			Advice: "Stop the growth or enlarge the disk, and import those days from a backup. " +
				"See docs/operating/NODE-FAILURES.md#an-unusually-large-drop",
		})
	}
	before, text := r.SizeCut()
	kept := max(r.o.Now().Sub(time.UnixMilli(before)), 0)
	wanted, setting, unlimited := longestRetention(r.Job.Policy())
	if text == "" || kept >= wanted/toldShare {
		return all
	}
	f := health.Finding{
		Part: "disk", Kind: "size-keeps-little", Severity: health.OK, Link: "#/storage",
		Text: fmt.Sprintf("%s That leaves %s, although %s is %s.",
			text, readable.Age(kept.Seconds()), setting, retention.KeepText(wanted)),
	}
	if kept < wanted/warnedShare {
		f.Severity = health.Warning
		f.Advice = fmt.Sprintf("Raise retention.size. If the size alone is meant to decide, set %s to %s.%s", setting, unlimited, steps)
	}
	return append(all, f)
}

// longestRetention returns the longest time that a setting names, that setting, and its value for no limit.
// A setting without a limit leaves the decision to the size, so it does not count.
func longestRetention(p retention.Policy) (keep time.Duration, setting, unlimited string) {
	keep, setting, unlimited = p.Keep, "retention.time", "0"
	for i, rule := range p.Rules {
		if rule.Keep > keep {
			keep, setting, unlimited = rule.Keep, fmt.Sprintf("keep of retention policy %d", i+1), "forever"
		}
	}
	return keep, setting, unlimited
}
