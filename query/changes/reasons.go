package changes

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
)

// This file lets the search "What changed?" answer with what Kubernetes itself reports, such as "The container app
// ended with OOMKilled." workload.go calls findReasons if the user's expression is about one workload, such as a
// Deployment.
//
// The rest of the search compares the user's time range with the time before it, the baseline. That misses these
// failures, because a failing pod is often new and has no baseline. So this file runs a fixed list of queries on the
// metrics of kube-state-metrics. Each query with a result becomes a Finding, which is one entry of the search's report.

// reason is one way in which a pod or a workload can fail, with the query that detects it.
type reason struct {
	metric string
	// query is PromQL with placeholders. METRIC stands for metric. PODS, JOBS, DEPLOYMENT and NAMESPACE stand for the
	// label matchers that select the workload's pods, its Jobs, its Deployment and its namespace.
	query string
	// sentence is what the user reads. A name in brackets stands for the value of that label.
	sentence string
	// vague marks a reason that explains little. It is reported only if no earlier reason was found.
	vague bool
}

const (
	// endedLately selects the containers that ended in the last ten minutes. Kubernetes keeps a container's last reason
	// for ever, so older ones are left out. So are init containers that have succeeded since.
	endedLately = `METRIC{PODS} == 1 unless on (pod, container) (
  kube_pod_container_status_last_terminated_timestamp{PODS} < time() - 600
  or kube_pod_init_container_status_last_terminated_timestamp{PODS} < time() - 600 or kube_pod_init_container_status_ready{PODS} == 1)`
	// cannotStart selects the containers that wait for a specific cause, such as ImagePullBackOff. The excluded values
	// name no cause.
	cannotStart = `METRIC{PODS, reason!~"CrashLoopBackOff|ContainerCreating|PodInitializing"} == 1`
	// unlessLongFinished leaves out the pods that finished over ten minutes ago. They stay until someone deletes them.
	unlessLongFinished = ` unless on (pod) kube_pod_completion_time{PODS} < time() - 600`
	// lasts requires that the state also held two minutes earlier. Every new pod waits and is not ready for a moment.
	lasts = ` and METRIC{PODS} offset 2m == 1`
)

// reasons are in the order in which the report lists them, the most telling first. "unless ... offset 10m" keeps only a
// state that began in the last ten minutes.
var reasons = []reason{
	{
		metric: "kube_pod_container_status_waiting_reason", sentence: "The container [container] cannot start: [reason].",
		query: cannotStart,
	},
	{
		metric: "kube_pod_init_container_status_waiting_reason", sentence: "The init container [container] cannot start: [reason].",
		query: cannotStart,
	},
	{
		metric: "kube_pod_container_status_last_terminated_reason", sentence: "The container [container] ended with [reason].",
		query: endedLately,
	},
	{
		metric: "kube_pod_init_container_status_last_terminated_reason", sentence: "The init container [container] ended with [reason].",
		query: endedLately,
	},
	{
		metric: "kube_pod_container_status_terminated_reason", sentence: "The container [container] ended with [reason].",
		query: `METRIC{PODS, reason!="Completed"} == 1 unless on (pod) kube_pod_deletion_timestamp{PODS}` + unlessLongFinished,
	},
	{
		metric: "kube_persistentvolumeclaim_status_phase", sentence: "The volume claim [persistentvolumeclaim] is not bound.",
		query: `kube_pod_spec_volumes_persistentvolumeclaims_info{PODS} and on (persistentvolumeclaim) METRIC{NAMESPACE, phase="Pending"} == 1
  and on (pod) kube_pod_status_unschedulable{PODS} == 1`,
	},
	{metric: "kube_pod_status_unschedulable", query: `METRIC{PODS} == 1`, sentence: "The scheduler finds no node for the pod."},
	{
		metric: "kube_pod_status_reason", sentence: "Kubernetes stopped the pod: [reason].",
		query: `METRIC{PODS, reason!="SchedulingGated"} == 1 unless METRIC{PODS} offset 10m == 1`,
	},
	{
		metric: "kube_node_status_condition", sentence: "The node [node] is not ready.",
		query: `kube_pod_info{PODS} and on (cluster, node) METRIC{condition="Ready", status="true"} == 0`,
	},
	{
		metric: "kube_job_status_failed", sentence: "The Job has failed: [reason].",
		query: `METRIC{JOBS, reason!=""} > 0 unless METRIC{JOBS} offset 10m > 0`,
	},
	{
		metric: "kube_deployment_status_condition", sentence: "The Deployment cannot create its pods. A quota or a policy may refuse them.",
		query: `METRIC{DEPLOYMENT, condition="ReplicaFailure", status="true"} == 1`,
	},
	{
		metric: "kube_pod_container_status_waiting_reason", vague: true, sentence: "The container [container] waits: [reason].",
		query: `METRIC{PODS, reason=~"CrashLoopBackOff|ContainerCreating"} == 1` + lasts,
	},
	{
		metric: "kube_pod_status_ready", vague: true, sentence: "The pod is not ready for minutes, and Kubernetes gives no reason.",
		query: `METRIC{PODS, condition="false"} == 1` + lasts + ` unless on (pod) kube_pod_status_phase{PODS, phase=~"Succeeded|Failed"} == 1`,
	},
}

var labelInSentence = regexp.MustCompile(`\[\w+\]`)

// findReasons returns the failures that Kubernetes reports in the time range for the workload, and for those of its
// pods that the user's expression selects.
func (s *search) findReasons(ctx context.Context, w *workload) (found []*Finding, _ error) {
	// bare writes the matchers, with those for the workload's namespace and cluster, without braces.
	bare := func(ms ...*labels.Matcher) string { return strings.Trim(selectorText(w.matchers(ms...)), "{}") }
	// A CronJob names each Job after itself, and appends the scheduled time as eight digits.
	jobs := labels.MustNewMatcher(labels.MatchRegexp, "job_name", regexp.QuoteMeta(strings.ToValidUTF8(w.name, ""))+"(-[0-9]{8})?")
	for _, r := range reasons {
		hasBetterReason := r.vague && len(found) > 0
		lacksPods := strings.Contains(r.query, "PODS") && len(w.named) == 0
		if hasBetterReason || lacksPods {
			continue
		}
		text := strings.NewReplacer("METRIC", r.metric, "PODS", bare(oneOf("pod", w.named, "")), "JOBS", bare(jobs),
			"DEPLOYMENT", bare(equal("deployment", w.name)), "NAMESPACE", bare()).Replace(r.query)
		f, err := s.findReason(ctx, w, r, text)
		if err != nil {
			return nil, err
		}
		// A container that ends again and again has its reason in two metrics.
		if f != nil && !slices.ContainsFunc(found, func(other *Finding) bool { return other.Sentence == f.Sentence }) {
			found = append(found, f)
		}
	}
	return found, nil
}

// findReason runs text, which is the query of r with its placeholders filled. It returns nil if the query has no result
// in the user's time range. If there are several results, such as for two containers, it takes the one that lasts
// latest. The points of the Finding count the pods, Jobs or Deployments that fail in this way.
func (s *search) findReason(ctx context.Context, w *workload, r reason, text string) (*Finding, error) {
	var by []string
	for _, name := range labelInSentence.FindAllString(r.sentence, -1) {
		by = append(by, strings.Trim(name, "[]"))
	}
	counted := append(slices.Clone(by), "pod", "job_name")
	text = fmt.Sprintf("count by (%s) (group by (%s) (%s))", strings.Join(by, ", "), strings.Join(counted, ", "), text)
	// own, values and latest describe the best result so far: its labels, its points, and the index of its last point.
	var own labels.Labels
	var values []float64
	latest := -1
	err := s.run(ctx, text, s.grid, func(m promql.Matrix) error {
		for i := range m {
			points := s.grid.values(&m[i])
			_, last := ends(points)
			if cmp.Or(last-latest, labels.Compare(m[i].Metric, own)) > 0 {
				own, values, latest = m[i].Metric.Copy(), points, last
			}
		}
		return nil
	})
	// The first s.grid.before points belong to the baseline.
	if err != nil || latest < s.grid.before {
		return nil, err
	}
	f := &Finding{Metric: r.metric, Form: formPods, Kind: Appeared, Labels: own.Map(), Score: 1, Query: text}
	// The user can graph f.Query. Narrow it to the chosen result, with one "and on" for each label.
	for _, m := range matchers(f.Labels) {
		f.Query += fmt.Sprintf(` and on (%s) label_replace(vector(1), %[1]q, %q, "", "")`, m.Name, strings.ReplaceAll(m.Value, "$", "$$"))
	}
	f.Sentence = labelInSentence.ReplaceAllStringFunc(r.sentence, func(name string) string { return own.Get(strings.Trim(name, "[]")) })
	if own.Get("reason") == "OOMKilled" {
		f.Sentence += " It ran out of memory."
	}
	f.Template = f.Sentence
	f.Labels["namespace"] = w.namespace
	if len(w.named) == 1 && strings.Contains(r.query, "PODS") {
		f.Labels["pod"] = w.named[0]
	} else {
		f.Implied = map[string]string{"workload": w.name}
	}
	f.setPoints(values, s.grid)
	return f, nil
}
