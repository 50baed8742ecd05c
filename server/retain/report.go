package retain

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/retention"
	"github.com/varve-db/varve/tsdb"
)

// Report is what retention would remove now.
type Report struct {
	// AsOf is the time that is acted upon: behind the clock where that is in doubt.
	AsOf     time.Time     `json:"asOf"`
	Policies []policyGoing `json:"policies"` // the last is retention.time
	Size     sizeGoing     `json:"size"`
	// ArchivedDays may have samples that the policies hide. The other figures do not count them.
	ArchivedDays int `json:"archivedDays,omitempty"`
	// ArchivedDaysExpiring are needed by the settings in force, and in no resolution by these.
	ArchivedDaysExpiring int `json:"archivedDaysExpiring,omitempty"`
	// LongerLifecycle describes the lifecycle rules that these settings need for longer than those in force.
	LongerLifecycle []string `json:"longerLifecycle,omitempty"`
	// Grace is what of that waits, as earlier settings kept it.
	Grace []Waiting `json:"grace,omitempty"`
	// NoGrace says that retention.grace is 0.
	NoGrace bool `json:"noGrace,omitempty"`
	// Rules names those that look further back than the policies keep.
	Rules []string `json:"rules,omitempty"`
	// Later is what goes when the clock, which is in doubt, is believed.
	Later *Report `json:"later,omitempty"`
}

// policyGoing is what goes for a policy: of the series that it is the first to be about,
// the samples on disk that have expired.
type policyGoing struct {
	Tenant     string   `json:"tenant,omitempty"`
	Match      []string `json:"match,omitempty"`
	Resolution string   `json:"resolution"`
	Keep       string   `json:"keep"`
	Partitions int      `json:"partitions"`
	// Series counts one once for every generation of a partition that has it.
	Series  uint64 `json:"series"`
	Samples uint64 `json:"samples"`
	// BytesEstimated is the samples' share of what their partitions take on disk.
	BytesEstimated uint64 `json:"bytesEstimated"`
}

// sizeGoing is what goes besides for retention.size.
type sizeGoing struct {
	Limit      uint64 `json:"limit"` // 0: none
	Partitions int    `json:"partitions"`
	Bytes      uint64 `json:"bytes"`
}

// NewReport makes the report of what lifetimes give up.
func NewReport(p retention.Policy, use []tsdb.LifetimeUse, parts []retention.Partition, now time.Time) Report {
	r := Report{AsOf: now.UTC(), Size: sizeGoing{Limit: p.BytesMax}}
	for i, u := range use {
		g := policyGoing{
			Resolution: retention.Any.String(), Keep: retention.KeepText(p.Keep),
			Partitions: u.Partitions, Series: u.Series, Samples: u.Samples, BytesEstimated: u.BytesEstimated,
		}
		if i < len(p.Rules) {
			rule := &p.Rules[i]
			g.Tenant, g.Match, g.Resolution, g.Keep = rule.Tenant, rule.Match, rule.Resolution.String(), retention.KeepText(rule.Keep)
		}
		r.Policies = append(r.Policies, g)
	}
	for _, part := range retention.ExpiredBySize(parts, p, now) {
		r.Size.Partitions++
		r.Size.Bytes += part.Bytes
	}
	return r
}

// hiddenDays counts the archived days that are older than a policy keeps some series.
func hiddenDays(p retention.Policy, archived []retention.Partition, now time.Time) int {
	starts := map[int64]bool{}
	rules := append(slices.Clone(p.Rules), retention.Rule{Resolution: retention.Any, Keep: p.Keep})
	for _, part := range archived {
		for _, rule := range rules {
			about := rule.About(part.Tenant, part.Resolution)
			if about && rule.Keep > 0 && part.Start < now.Add(-rule.Keep).UnixMilli() {
				starts[part.Start] = true
			}
			if about && rule.Selectors == nil {
				break
			}
		}
	}
	return len(starts)
}

// Add adds what goes on another shard. The size limit stays that of one shard.
func (r *Report) Add(other *Report) error {
	if len(other.Policies) != len(r.Policies) {
		return errors.New("it has other policies: a change is under way")
	}
	if r.Later != nil || other.Later != nil {
		later := *cmp.Or(r.Later, r)
		later.AsOf = cmp.Or(r.Later, other.Later).AsOf
		later.Policies = slices.Clone(later.Policies)
		later.addCounts(cmp.Or(other.Later, other))
		later.Grace = nil
		later.Rules = nil
		r.Later = &later
	}
	r.addCounts(other)
	r.Grace = append(r.Grace, other.Grace...)
	r.addRules(other.Rules)
	return nil
}

func (r *Report) addRules(more []string) {
	r.Rules = slices.Concat(r.Rules, more)
	slices.Sort(r.Rules)
	r.Rules = slices.Compact(r.Rules)
}

func (r *Report) addCounts(other *Report) {
	for i, p := range other.Policies {
		r.Policies[i].Partitions += p.Partitions
		r.Policies[i].Series += p.Series
		r.Policies[i].Samples += p.Samples
		r.Policies[i].BytesEstimated += p.BytesEstimated
	}
	r.Size.Partitions += other.Size.Partitions
	r.Size.Bytes += other.Size.Bytes
}

// ReportAt makes the report of now and, where the clock is in doubt, of later.
func ReportAt(clocks retention.Reading, at func(time.Time) (Report, error)) (Report, error) {
	r, err := at(clocks.Believed)
	if err != nil || clocks.Settles.IsZero() {
		return r, err
	}
	later, err := at(clocks.Settles)
	r.Later = &later
	return r, err
}

// WriteReport writes a report, which is JSON, for a person, or as it is. It adds rules that are cut short.
func WriteReport(w io.Writer, report []byte, asJSON bool, rules ...string) error {
	if asJSON && len(rules) == 0 {
		_, err := fmt.Fprintf(w, "%s\n", report)
		return err
	}
	var r Report
	if err := json.Unmarshal(report, &r); err != nil {
		return fmt.Errorf("read the report: %w", err)
	}
	r.addRules(rules)
	if asJSON {
		return json.NewEncoder(w).Encode(r)
	}
	if err := r.write(w); err != nil {
		return err
	}
	r.writeArchive(w)
	if len(r.Rules) > 0 {
		fmt.Fprintln(w, "\nThese rules look further back than the settings keep. Their alerts may resolve at once, also during the grace:")
	}
	for _, rule := range r.Rules {
		fmt.Fprintf(w, "  %s\n", terminal.Text(rule))
	}
	if r.NoGrace {
		fmt.Fprintln(w, "\nretention.grace is 0, so what these settings give up is dropped at once, and that cannot be undone.")
	}
	for _, waiting := range r.Grace {
		fmt.Fprintf(w, "\n%s\n", terminal.Text(waiting.Text))
	}
	if r.Later == nil {
		return nil
	}
	fmt.Fprintf(w, "\nThe clock is far ahead of the newest data. Unless it is set back it is believed from\n%s on, or a day after the next start, and then these go.\nTo keep them set retention.time to more before, or to 0.\n\n", r.Later.AsOf.Format(time.RFC3339))
	return r.Later.write(w)
}

// writeArchive says what the settings do to archived days.
func (r *Report) writeArchive(w io.Writer) {
	if r.ArchivedDays > 0 {
		fmt.Fprintf(w, "\nThe table leaves out the archive, where these settings may hide samples of %s.\n"+
			"A longer retention shows them again, until a lifecycle rule removes them.\n", readable.Counted(r.ArchivedDays, "day"))
	}
	if r.ArchivedDaysExpiring > 0 {
		fmt.Fprintf(w, "The change lets %s expire in all resolutions.\n", readable.Counted(r.ArchivedDaysExpiring, "archived day"))
	}
	if len(r.LongerLifecycle) > 0 {
		fmt.Fprintln(w, "\nLengthen these lifecycle rules of the bucket first, or they remove data that these settings keep:")
	}
	for _, rule := range r.LongerLifecycle {
		fmt.Fprintf(w, "  %s\n", terminal.Text(rule))
	}
}

// write writes a report for a person, without what goes later.
func (r *Report) write(w io.Writer) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintf(t, "as of %s\n\nkeep\ttenant\tresolution\tmatch\tpartitions\tseries\tsamples\tbytes (estimated)\n", r.AsOf.Format(time.RFC3339))
	for i, p := range r.Policies {
		match := terminal.Text(strings.Join(p.Match, " "))
		if i == len(r.Policies)-1 {
			match = "(all others)"
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%d\t%d\t%d\t%s\n", p.Keep, terminal.Text(p.Tenant), p.Resolution, match, p.Partitions, p.Series, p.Samples, terminal.Bytes(p.BytesEstimated))
	}
	fmt.Fprintln(t, "\nA series counts again in each partition. Samples that are not flushed yet expire too, but are not counted.")
	if r.Size.Limit > 0 {
		fmt.Fprintf(t, "\nabove %s: %d partitions, %s\n", terminal.Bytes(r.Size.Limit), r.Size.Partitions, terminal.Bytes(r.Size.Bytes))
	}
	return t.Flush()
}
