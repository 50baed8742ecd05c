package status

import (
	"cmp"
	"slices"
)

// Merge joins the reports of several shards. Of a group that two of them list, the later round counts.
func Merge(reports []Report) (all Report) {
	for _, r := range reports {
		all.Groups = append(all.Groups, r.Groups...)
		all.SourceErrors = append(all.SourceErrors, r.SourceErrors...)
	}
	slices.SortFunc(all.Groups, func(a, b Group) int {
		return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Name, b.Name), b.LastEvaluation.Compare(a.LastEvaluation))
	})
	all.Groups = slices.CompactFunc(all.Groups, func(a, b Group) bool { return a.File == b.File && a.Name == b.Name })
	slices.SortStableFunc(all.SourceErrors, func(a, b SourceError) int {
		return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Error, b.Error))
	})
	all.SourceErrors = slices.CompactFunc(all.SourceErrors, func(a, b SourceError) bool { return a.File == b.File && a.Error == b.Error })
	MarkFailedInputs(all.Groups)
	return all
}

// MarkFailedInputs names, for each rule, the other recording rules that it reads and that fail. Such a
// rule looks healthy while it works on old results or on none.
func MarkFailedInputs(groups []Group) {
	failed := map[string]int{} // rules by name
	for _, g := range groups {
		for _, r := range g.Rules {
			if r.Alerting == nil && r.LastError != "" {
				failed[r.Name]++
			}
		}
	}
	for i := 0; i < len(groups) && len(failed) > 0; i++ {
		groups[i].Rules = slices.Clone(groups[i].Rules)
		for j := range groups[i].Rules {
			r := &groups[i].Rules[j]
			r.FailedInputs = slices.DeleteFunc(slices.Clone(r.Inputs), func(name string) bool {
				onlyItself := name == r.Name && r.Alerting == nil && r.LastError != "" && failed[name] == 1
				return failed[name] == 0 || onlyItself
			})
		}
	}
}
