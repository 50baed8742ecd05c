package changes

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/labels"
)

// generationsMax is the most sets of pods that a workload has in a search. One with more runs on a schedule.
const generationsMax = 4

// workloadLabels tell the pods of different programs apart.
var workloadLabels = []string{
	"cluster", "namespace", "job", "service", "service_name", "app", "app_kubernetes_io_name", "deployment", "container",
}

// podName splits a name such as cart-5d9c7b6f4-x2k8p into the workload and the hash of its template, which has a digit or no vowel.
var podName = regexp.MustCompile(`^(.+?)(?:-([^-]*\d[^-]*|[^-aeiou]{5,}))?-[^-]+$`)

// firstLabel returns the first of some labels that a series has.
func firstLabel(ls labels.Labels, names []string) (name, value string) {
	for _, name := range names {
		if value := ls.Get(name); value != "" {
			return name, value
		}
	}
	return "", ""
}

// lineage returns what the pods of one workload have in common, and what those of one rollout have.
func lineage(ls labels.Labels) (workload, generation string) {
	workload = ls.MatchLabels(true, workloadLabels...).String()
	generation = ls.MatchLabels(true, versionLabels...).String()
	name, pod := firstLabel(ls, podLabels)
	if parts := podName.FindStringSubmatch(pod); parts != nil && name != "instance" {
		return workload + parts[1], generation + parts[2]
	}
	return workload, generation
}

// collectRollouts keeps the rollouts that the table of a metric shows.
func (s *search) collectRollouts(metric string, t *table) {
	lives := t.lives()
	born := func(l life) bool { return l.first > t.first+1 }
	if !slices.ContainsFunc(lives, born) {
		return
	}
	slices.SortStableFunc(lives, func(a, b life) int { return cmp.Compare(a.first, b.first) })
	workloads := map[string]map[string][]life{}
	for _, l := range lives {
		workload, generation := lineage(t.rows[l.rows[0]].labels)
		if workloads[workload] == nil {
			workloads[workload] = map[string][]life{}
		}
		workloads[workload][generation] = append(workloads[workload][generation], l)
	}
	for _, workload := range slices.Sorted(maps.Keys(workloads)) {
		var generations [][]life
		for _, name := range slices.Sorted(maps.Keys(workloads[workload])) {
			generations = append(generations, workloads[workload][name])
		}
		all := slices.Concat(generations...)
		if i := slices.IndexFunc(all, born); len(generations) == 1 && i > 0 &&
			!slices.ContainsFunc(all[:i], func(l life) bool { return l.last == s.grid.points-1 }) && !t.churns {
			generations[0] = all[i:] // No label tells the new pods apart, but all old ones are gone.
		}
		for _, fresh := range generations {
			at := fresh[0].first
			old := slices.DeleteFunc(slices.Clone(all), func(l life) bool { return l.first >= at || l.last < at-2 })
			if born(fresh[0]) && len(old) > 0 && len(generations) <= generationsMax {
				s.addRollout(metric, t, old, fresh)
			}
		}
	}
}

// addRollout keeps one finding for a rollout that many metrics show: the one with the best version and the most pods.
func (s *search) addRollout(metric string, t *table, old, fresh []life) {
	before, after := t.rows[old[0].rows[0]].labels, t.rows[fresh[0].rows[0]].labels.Copy()
	identity, _ := firstLabel(after, podLabels)
	r := &Rollout{From: s.grid.time(fresh[0].first), Old: len(old), New: len(fresh)}
	f := &Finding{Form: formPods, Kind: Replaced, Rollout: r, Labels: after.MatchLabels(true, workloadLabels...).Map()}
	f.Job = after.Get("job")
	for _, name := range slices.Backward(versionLabels) {
		if after.Get(name) != before.Get(name) && after.Has(name) {
			r.Label = name
			r.Version = after.Get(name)
			r.Previous = strings.Clone(before.Get(name))
		}
	}
	var rows []int32
	var pods []string
	for _, l := range fresh {
		rows = append(rows, l.rows[0])
		pods = append(pods, t.rows[l.rows[0]].labels.Get(identity))
	}
	f.origin.places = t.places(rows)
	i := slices.IndexFunc(s.rollouts, f.sameRollout)
	if identity == "" || i >= 0 && cmp.Or(cmp.Compare(r.quality(), s.rollouts[i].Rollout.quality()), r.New-s.rollouts[i].Rollout.New) <= 0 {
		return
	}
	ms := append(matchers(f.Labels), oneOf(identity, pods, ""))
	if r.Label != "" {
		ms = append(ms, equal(r.Label, r.Version))
	}
	f.Query = fmt.Sprintf("count(count by (%q) (%s))", identity, s.selector(metric, ms))
	if i < 0 {
		s.rollouts = append(s.rollouts, f)
		return
	}
	s.rollouts[i] = f
}

func (r *Rollout) quality() int {
	if r.Label == "" {
		return 0
	}
	return len(versionLabels) - slices.Index(versionLabels, r.Label)
}

func (f *Finding) sameRollout(other *Finding) bool {
	a, b := f.Rollout, other.Rollout
	return overlap(f.origin.places.pods, other.origin.places.pods) > 0 && (a.Label != b.Label || a.Version == b.Version)
}

// rankRollouts fills the report's Rollouts. A rollout scores if it began shortly before the change, and more if in its pods.
func (s *search) rankRollouts(ctx context.Context) error {
	for _, f := range s.rollouts {
		began := cmp.Or(s.report.Onset, s.report.Start)
		ahead := float64(began - f.Rollout.From)
		if f.Rollout.From > cmp.Or(s.report.Onset, s.report.End)+2*s.grid.step+2*s.grid.interval {
			continue
		}
		f.Score = 1 / max(1, ahead/float64(max(900, 4*s.grid.step)))
		sharesPods := func(l *Finding) bool { return overlap(l.origin.places.pods, f.origin.places.pods) > 0 }
		if !s.workload.owns(f) && !slices.ContainsFunc(s.symptoms(), sharesPods) {
			f.Score /= 3
		}
	}
	slices.SortStableFunc(s.rollouts, byRank)
	if more := len(s.rollouts) - s.request.Limit; more > 0 {
		s.report.Limited = true
		s.remark("Weaker rollouts beyond the limit are left out: %d.", more)
		s.rollouts = s.rollouts[:s.request.Limit]
	}
	early, cancel := withPartOfTime(ctx, probePart)
	defer cancel()
	for _, f := range s.rollouts {
		values, err := s.line(early, f.Query, s.grid)
		if err == nil {
			err = s.nameRollout(early, f)
		}
		if err != nil && (early.Err() != nil || skippable(err)) {
			s.note("Some rollouts are left out, because %v.", err)
			break
		} else if err != nil {
			return err
		}
		first, _ := ends(values)
		if first == 0 {
			continue // The pods are not new.
		}
		f.setPoints(values, s.grid)
		most := slices.MaxFunc(values, cmp.Compare)
		f.Rollout.From = s.grid.time(first-1) / 60 * 60
		f.Rollout.Until = (s.grid.time(slices.Index(values, most)) + 59) / 60 * 60
		f.Rollout.New = int(most)
		f.writeSentence(s.grid)
		s.report.Rollouts = append(s.report.Rollouts, f)
	}
	return ctx.Err()
}
