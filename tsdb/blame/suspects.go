package blame

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/varve-db/varve/series"
)

const (
	// newPercentMin is the new weight, in percent of the memory, below which nobody is blamed.
	newPercentMin = 5
	// metricFraction is the part of the new weight from which a metric is suspect.
	metricFraction = 5
	// lastingMinutes is for how long a suspect must have grown to be blamed while memory is plentiful.
	lastingMinutes = 5
)

// births are a part of the sample, oldest first.
type births []*birth

// suspect is a Culprit with the evidence against it.
type suspect struct {
	Culprit
	births births
}

// tenantName is a tenant's metric, label or job.
type tenantName struct {
	tenant series.TenantID
	name   string
}

// suspects returns the metrics that bring most of the new weight, or else the label that does.
func (all births) suspects(limit int64) []suspect {
	total := all.weight()
	if total < float64(limit)*newPercentMin/100 {
		return nil
	}
	unusual := all.where(func(b *birth) bool { return b.label != "" })
	if found := unusual.suspectMetrics(total); found != nil {
		return found
	}
	return unusual.where(func(b *birth) bool { return b.rare }).suspectLabel(total)
}

// suspectMetrics returns the metrics with a fifth of total each, if together they have over half.
func (all births) suspectMetrics(total float64) (found []suspect) {
	var together float64
	for metric, weight := range all.weightsBy(func(b *birth) string { return b.metric }) {
		if weight < total/metricFraction {
			continue
		}
		together += weight
		s := all.where(func(b *birth) bool { return tenantName{b.tenant, b.metric} == metric }).narrowToJob()
		s.Metric = metric.name
		s.Label = s.births.majority(s.births.weight(), func(b *birth) string { return b.label }).name
		found = append(found, s)
	}
	if together <= total/2 {
		return nil
	}
	slices.SortFunc(found, func(a, b suspect) int {
		return cmp.Or(cmp.Compare(a.Tenant, b.Tenant), cmp.Compare(a.Metric, b.Metric))
	})
	return found
}

// suspectLabel returns the label whose values bring over half of total, if there is one.
func (all births) suspectLabel(total float64) []suspect {
	label := all.majority(total, func(b *birth) string { return b.label })
	if label.name == "" {
		return nil
	}
	s := all.where(func(b *birth) bool { return tenantName{b.tenant, b.label} == label }).narrowToJob()
	s.Label = label.name
	if s.Job == "" && namesTarget(s.Label) {
		return nil // A refusal would strike every new pod of the tenant.
	}
	if s.Label == series.MetricName {
		s.Prefix = s.births.namePrefix()
	}
	return []suspect{s}
}

// narrowToJob makes a suspect of one tenant's births. It keeps only one job, if that brings over half.
func (all births) narrowToJob() suspect {
	job := all.majority(all.weight(), func(b *birth) string { return b.job }).name
	return suspect{Culprit{Tenant: all[0].tenant, Job: job}, all.where(func(b *birth) bool { return job == "" || b.job == job })}
}

// namePrefix returns the words with which nearly all metrics begin. It ends before any digit,
// because the first digits of a counter or a time change only later.
func (all births) namePrefix() string {
	names := make([]string, len(all))
	for i, b := range all {
		names[i] = b.metric
	}
	slices.Sort(names)
	strays := len(names) / 20
	first, last := names[strays], names[len(names)-1-strays]
	words := 0
	for i := range min(len(first), len(last)) {
		if isDigit(first[i]) && isDigit(last[i]) {
			return first[:cmp.Or(words, i)]
		}
		if first[i] != last[i] {
			break
		}
		if strings.IndexByte("_.:", first[i]) >= 0 {
			words = i + 1
		}
	}
	return first[:words]
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

// pace returns what the births of the last span added in a second.
func (all births) pace(now time.Time, span time.Duration) (p pace) {
	for _, b := range all {
		if now.Sub(b.at) <= span {
			p.series += b.series / span.Seconds()
			p.weight += b.weight / span.Seconds()
			p.diskBytes += b.diskBytes / span.Seconds()
		}
	}
	return p
}

// lasting reports whether each of the last minutes had a birth.
func (all births) lasting(now time.Time) bool {
	for minute := range time.Duration(lastingMinutes) {
		if !slices.ContainsFunc(all, func(b *birth) bool { return now.Sub(b.at)/time.Minute == minute }) {
			return false
		}
	}
	return true
}

// majority returns the name that has over half of total, or the zero value.
func (all births) majority(total float64, name func(*birth) string) tenantName {
	for key, weight := range all.weightsBy(name) {
		if weight > total/2 {
			return key
		}
	}
	return tenantName{}
}

// weightsBy leaves out the births without a name.
func (all births) weightsBy(name func(*birth) string) map[tenantName]float64 {
	weights := map[tenantName]float64{}
	for _, b := range all {
		if name(b) != "" {
			weights[tenantName{b.tenant, name(b)}] += b.weight
		}
	}
	return weights
}

func (all births) weight() (sum float64) {
	for _, b := range all {
		sum += b.weight
	}
	return sum
}

func (all births) where(keep func(*birth) bool) (kept births) {
	for _, b := range all {
		if keep(b) {
			kept = append(kept, b)
		}
	}
	return kept
}
