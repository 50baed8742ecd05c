package changes

import (
	"context"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
)

// The search "What changed?" takes a PromQL expression and a time range, and ranks the likely causes of a change. This
// file handles an expression about one Kubernetes workload, such as a Deployment. It puts that workload's own failures
// and rollout first, and keeps unrelated changes elsewhere in the cluster from being named as causes. search.go calls
// findWorkload before it scans the metrics, and leadWithWorkload at the end. An expression about one namespace is
// treated like one about a workload without a reason.
//
// A Finding is one entry of the report, usually a group of series that changed. The leads are the best three findings.
// A reason is a finding for a failure that Kubernetes reports, such as OOMKilled (reasons.go). The baseline is the time
// before the user's range, with which the search compares.

// workload is the Kubernetes workload that an expression is about. For a whole namespace, it has no name and no pods.
type workload struct {
	cluster, namespace, name string
	// pods are all pods that the workload had in the baseline and the range. named are those that the expression
	// selects.
	pods, named []string
	reasons     []*Finding
}

// The labels by which an expression names a pod's controller, or the workload above that.
var (
	ownerLabels = []string{"owner_name", "created_by_name", "replicaset", "job_name"}
	nameLabels  = []string{"workload", "deployment", "statefulset", "daemonset", "cronjob"}
)

// ownerSuffixes match what a Deployment appends to the name of its ReplicaSet (a hash), and a CronJob to the name of
// its Job (a time of eight digits). The built-in alerts cut off the same suffixes.
var ownerSuffixes = map[string]*regexp.Regexp{"ReplicaSet": regexp.MustCompile(`-[^-]+$`), "Job": regexp.MustCompile(`-[0-9]{8}$`)}

// workloadName returns the name of a pod's workload, given the pod's series of kube_pod_owner. A static pod, whose
// owner is a Node, and a pod without a controller count as workloads themselves.
func workloadName(owner labels.Labels) string {
	kind, name := owner.Get("owner_kind"), owner.Get("owner_name")
	if suffix := ownerSuffixes[kind]; suffix != nil {
		return suffix.ReplaceAllString(name, "")
	} else if kind == "Node" || owner.Get("owner_is_controller") != "true" {
		return owner.Get("pod")
	}
	return name
}

// filters are the matchers by which an expression chooses its series.
type filters []*labels.Matcher

// filtersOf collects the label matchers of an expression, except those on the right of an "unless". It also reads `and
// on (pod) label_replace(vector(1), "pod", "a", "", "")` as pod="a". The web UI writes that to filter by a computed
// label.
func filtersOf(e parser.Node) (all filters) {
	switch n := e.(type) {
	case *parser.VectorSelector:
		return slices.Clone(n.LabelMatchers)
	case *parser.BinaryExpr:
		if n.Op == parser.LUNLESS {
			return filtersOf(n.LHS)
		}
	case *parser.Call:
		if n.Func.Name == "label_replace" && n.Args[0].String() == "vector(1)" {
			name, okName := n.Args[1].(*parser.StringLiteral)
			value, okValue := n.Args[2].(*parser.StringLiteral)
			if okName && okValue {
				return filters{equal(name.Val, value.Val)}
			}
		}
	}
	for _, child := range parser.Children(e) {
		all = append(all, filtersOf(child)...)
	}
	return all
}

// on returns the matchers for any of these label names.
func (all filters) on(names ...string) filters {
	return slices.DeleteFunc(slices.Clone(all), func(m *labels.Matcher) bool { return !slices.Contains(names, m.Name) })
}

// accept reports whether all matchers match a value.
func (all filters) accept(value string) bool {
	return !slices.ContainsFunc(all, func(m *labels.Matcher) bool { return !m.Matches(value) })
}

// exact returns the value of the first = matcher, or "" if there is none.
func (all filters) exact() string {
	if i := slices.IndexFunc(all, func(m *labels.Matcher) bool { return m.Type == labels.MatchEqual }); i >= 0 {
		return all[i].Value
	}
	return ""
}

// choose reports whether a matcher asks for certain values, unlike pod!="" or pod=~".*".
func (all filters) choose() bool {
	return slices.ContainsFunc(all, func(m *labels.Matcher) bool {
		return !m.Matches("") && (m.Type == labels.MatchEqual || m.Type == labels.MatchRegexp)
	})
}

// choosePods reports whether the matchers ask for certain pods, or for their owners.
func (all filters) choosePods() bool {
	return all.on(slices.Concat([]string{"pod"}, ownerLabels, nameLabels)...).choose()
}

// findWorkload sets s.workload if the expression selects one workload, some of its pods, or one namespace. It also finds
// their reasons and rollouts. If that takes too long or exceeds a query limit, the search goes on with a note.
func (s *search) findWorkload(ctx context.Context) error {
	all := filtersOf(s.expr)
	if !all.choosePods() && !all.on("namespace").choose() {
		return nil
	}
	// This step may use only a part of the search's time.
	early, cancel := withPartOfTime(ctx, probePart)
	defer cancel()
	err := s.readWorkload(early, all)
	if err != nil && ctx.Err() == nil && (early.Err() != nil || skippable(err)) {
		s.note("The state of the pods was not searched, because %v.", err)
		return nil
	}
	return err
}

// readWorkload runs the queries of findWorkload. It leaves s.workload nil if the matchers select several namespaces, or
// nothing.
func (s *search) readWorkload(ctx context.Context, all filters) error {
	found, err := s.selectedWorkloads(ctx, all)
	if err != nil {
		return err
	}
	if len(found) > 1 || !all.choosePods() {
		return s.readNamespace(ctx, all, found)
	}
	w := s.workloadWithoutOwners(all)
	if len(found) == 1 {
		w = found[0]
	}
	if w.namespace == "" {
		return nil
	}
	if w.reasons, err = s.findReasons(ctx, w); err != nil || len(w.pods)+len(w.reasons) == 0 {
		return err
	}
	s.workload = w
	if len(found) == 0 {
		return nil
	}
	return s.readRollouts(ctx, w.matchers(oneOf("pod", w.pods, "")))
}

// readNamespace sets s.workload to the namespace of the selected workloads, if they have the same. The expression must
// ask for it: a node exporter or a proxy runs in one namespace too, and the causes of their changes lie in others.
func (s *search) readNamespace(ctx context.Context, all filters, selected []*workload) error {
	if len(selected) == 0 || !all.on("namespace").choose() {
		return nil
	}
	whole := &workload{cluster: selected[0].cluster, namespace: selected[0].namespace}
	if slices.ContainsFunc(selected, func(w *workload) bool { return w.cluster != whole.cluster || w.namespace != whole.namespace }) {
		return nil
	}
	s.workload = whole
	return s.readRollouts(ctx, whole.matchers())
}

// readRollouts looks for rollouts in two metrics of kube-state-metrics. In a large cluster the general scan may run out
// of time before it reaches them. And new pods that fail export no metrics of their own that would show the rollout.
func (s *search) readRollouts(ctx context.Context, scope []*labels.Matcher) error {
	s.scope = scope
	for _, name := range []string{"kube_pod_owner", "kube_pod_container_info"} {
		if err := s.scan(ctx, name, nil, func(_ *view, t *table) { s.collectRollouts(name, t) }); err != nil {
			return err
		}
	}
	return nil
}

// selectedWorkloads returns the workloads of which the filters select a pod.
func (s *search) selectedWorkloads(ctx context.Context, all filters) (selected []*workload, _ error) {
	ofPod, ofOwner, ofName := all.on("pod"), all.on(ownerLabels...), all.on(nameLabels...)
	byName := map[[3]string]*workload{}
	err := s.readOwners(ctx, all.on("cluster", "namespace"), func(owner labels.Labels) {
		pod, key := owner.Get("pod"), [3]string{owner.Get("cluster"), owner.Get("namespace"), workloadName(owner)}
		w := byName[key]
		if w == nil {
			w = &workload{cluster: key[0], namespace: key[1], name: key[2]}
			byName[key] = w
		}
		w.pods = append(w.pods, pod)
		if ofPod.accept(pod) && ofOwner.accept(owner.Get("owner_name")) && ofName.accept(w.name) {
			w.named = append(w.named, pod)
		}
	})
	return slices.DeleteFunc(slices.Collect(maps.Values(byName)), func(w *workload) bool { return len(w.named) == 0 }), err
}

// readOwners passes on the labels of kube_pod_owner for each matching pod of the baseline and the range.
func (s *search) readOwners(ctx context.Context, ms filters, use func(owner labels.Labels)) error {
	// One evaluation at the end, with a window over the baseline and the range, lists every pod of that time.
	last := grid{end: s.grid.end, step: s.grid.step, points: 1}
	owners := s.selector("kube_pod_owner", ms) + brackets(s.grid.end-s.grid.time(0)+s.grid.step)
	text := "group by (cluster, namespace, pod, owner_kind, owner_name, owner_is_controller) (last_over_time(" + owners + "))"
	return s.run(ctx, text, last, func(m promql.Matrix) error {
		for _, series := range m {
			use(series.Metric.Copy())
		}
		return nil
	})
}

// nameRollout gives a rollout the name of its pods' workload, if kube_pod_owner has it.
func (s *search) nameRollout(ctx context.Context, f *Finding) error {
	pods := slices.Collect(maps.Keys(f.origin.places.pods))
	if f.Labels["namespace"] == "" || len(pods) == 0 {
		return nil
	}
	pod := slices.Min(pods)
	owners := filters{equal("cluster", f.Labels["cluster"]), equal("namespace", f.Labels["namespace"]), equal("pod", pod)}
	return s.readOwners(ctx, owners, func(owner labels.Labels) { f.Rollout.Workload = workloadName(owner) })
}

// workloadWithoutOwners builds the workload from the expression alone, for when kube_pod_owner has no matching pod.
// That happens if a quota refuses all pods, or if kube-state-metrics is not scraped.
func (s *search) workloadWithoutOwners(all filters) *workload {
	w := &workload{cluster: all.on("cluster").exact(), namespace: all.on("namespace").exact(), name: all.on(nameLabels...).exact()}
	if job := all.on("job_name").exact(); job != "" {
		w.name = ownerSuffixes["Job"].ReplaceAllString(job, "")
	}
	if pod := all.on("pod").exact(); pod != "" {
		w.pods, w.named = []string{pod}, []string{pod}
	}
	// If all series of the expression are in one namespace, that is the workload's namespace.
	if whole := s.report.Expression; whole != nil && len(whole.origin.places.namespaces) == 1 {
		for both := range whole.origin.places.namespaces {
			w.cluster, w.namespace, _ = strings.Cut(both, namespaceSeparator)
		}
	}
	return w
}

// matchers returns the given matchers together with those for the workload's namespace and cluster.
func (w *workload) matchers(more ...*labels.Matcher) []*labels.Matcher {
	ms := append([]*labels.Matcher{equal("namespace", w.namespace)}, more...)
	if w.cluster != "" {
		ms = append(ms, equal("cluster", w.cluster))
	}
	return ms
}

func (w *workload) isNamespace() bool { return w.name == "" && len(w.pods) == 0 }

// inNamespace reports whether all series of a finding are in the workload's namespace.
func (w *workload) inNamespace(f *Finding) bool {
	in := f.origin.places.namespaces
	return len(in) == 1 && in[w.cluster+namespaceSeparator+w.namespace]
}

// owns reports whether a finding is only about pods of the workload. w may be nil.
func (w *workload) owns(f *Finding) bool {
	isOther := func(pod string) bool { return !slices.Contains(w.pods, pod) }
	return w != nil && w.inNamespace(f) && !slices.ContainsFunc(slices.Collect(maps.Keys(f.origin.places.pods)), isOther)
}

// mayCause reports whether a finding is related closely enough to the workload to be a lead. It must be in the
// workload's namespace, or be a node_ metric of a node on which the pods run.
//
// If Kubernetes already gives a reason, only a rise or fall in the workload's own metrics counts. Series that appear or
// vanish do not count then, because all series of a new pod are new.
func (s *search) mayCause(f *Finding) bool {
	w := s.workload
	switch {
	case w == nil:
		return true
	case len(w.reasons) > 0:
		return w.owns(f) && f.Metric != "" && (f.Kind == Rose || f.Kind == Fell)
	case f.Metric == "" && f.Rollout == nil: // It is a part of the expression.
		return true
	}
	onNode := strings.HasPrefix(f.Metric, "node_") && s.report.Expression != nil &&
		overlap(f.origin.places.hosts, s.report.Expression.origin.places.hosts) > 0
	return onNode || w.inNamespace(f)
}

// nearFirst moves the significant findings that pass mayCause to the front. So a larger but unrelated change cannot
// push them out of the report.
func (s *search) nearFirst(candidates []*Finding) []*Finding {
	if s.workload == nil {
		return candidates
	}
	var near, others []*Finding
	for _, f := range candidates {
		if f.origin.change.standsOut() && s.mayCause(f) {
			near = append(near, f)
		} else {
			others = append(others, f)
		}
	}
	return append(near, others...)
}

// leadWithWorkload puts the workload's reasons and its rollout at the top of the report's leads and likely causes.
func (s *search) leadWithWorkload() {
	w, r := s.workload, s.report
	if w == nil {
		return
	}
	own := slices.Clone(w.reasons)
	// The rollout comes after the first reason. It counts only if there is a reason, or if the expression really
	// changed (s.fault).
	if rollout := w.precedingRollout(r.Rollouts); rollout != nil && (len(own) > 0 || s.fault()) {
		own = slices.Insert(own, min(len(own), 1), rollout)
	}
	if len(own) == 0 {
		return
	}
	afterOwn := func(list []*Finding, most int) []*Finding {
		list = slices.Concat(own, slices.DeleteFunc(list, func(f *Finding) bool { return f == r.Expression || slices.Contains(own, f) }))
		return list[:min(len(list), most)]
	}
	r.Leads, r.Findings = afterOwn(r.Leads, leadsMax), afterOwn(r.Findings, min(leadsMax, s.request.Limit))
}

// precedingRollout returns the rollout that may have caused the change, or nil. The rollouts come with the best first.
func (w *workload) precedingRollout(rollouts []*Finding) (latest *Finding) {
	for _, f := range rollouts {
		if w.owns(f) && f.Score > 0 {
			return f
		}
		// A namespace has many rollouts. Those with the full score began shortly before the change, and in its pods.
		isSuspect := w.isNamespace() && w.inNamespace(f) && f.Score == 1
		if isSuspect && (latest == nil || f.Rollout.From > latest.Rollout.From) {
			latest = f
		}
	}
	return latest
}
