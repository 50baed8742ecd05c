package rules

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"maps"
	"math"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/internal/kubetest"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/rules/definition"
	"github.com/varve-db/varve/rules/status"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/local/backend"
	"github.com/varve-db/varve/tsdb"
)

// kubeTick is the interval of scrapes and evaluations.
const kubeTick = 30 * time.Second

// kubeWatch evaluates built-in alerts over stored samples, and notes each page.
type kubeWatch struct {
	testing.TB
	store  backend.Rules
	groups []*Group
	start  time.Time
	pages  []*kubePage
}

// kubePage is an alert from its firing to its end, in minutes after the start. An alert that still fires has no end.
type kubePage struct {
	name        string // such as "WorkloadFails shop/web"
	labels      labels.Labels
	from, until float64
	annotations labels.Labels // the first
	summaries   []string      // Only the reason of a workload may change.
}

func newKubeWatch(t testing.TB, start time.Time, files ...string) *kubeWatch {
	db, err := tsdb.Open(t.Context(), memkv.New(memkv.Options{}), tsdb.Options{Now: func() time.Time { return start.Add(2 * time.Hour) }})
	must(t, err)
	t.Cleanup(func() { db.Close() })
	w := &kubeWatch{TB: t, store: backend.NewRules(db, time.Minute), start: start}
	for _, file := range (definition.Parser{}).Files(files) {
		must(t, definition.Errors([]definition.File{file}))
		for _, g := range file.Groups {
			w.groups = append(w.groups, NewGroup(g, w.store, Settings{ExternalURL: url.URL{Scheme: "http", Host: "varve"}}))
		}
	}
	return w
}

func (w *kubeWatch) time(minute float64) time.Time {
	return w.start.Add(time.Duration(minute * float64(time.Minute)))
}

func (w *kubeWatch) append(batch *series.Batch) {
	_, err := w.store.Append(w.Context(), series.DefaultTenant, batch)
	must(w, err)
}

// load stores the series of a recording that the alerts may read, with some more labels.
func (w *kubeWatch) load(name string, more ...string) {
	recorded, err := kubetest.Recording(name)
	must(w, err)
	var batch series.Batch
	for _, s := range recorded {
		if strings.HasPrefix(s.Labels.Get("__name__"), "container_") {
			continue
		}
		builder := labels.NewBuilder(s.Labels)
		labels.FromStrings(more...).Range(func(l labels.Label) { builder.Set(l.Name, cmp.Or(s.Labels.Get(l.Name), l.Value)) })
		batch.AddSeries(builder.Labels())
		for i, at := range s.Times {
			batch.AddSample(at, 0, s.Values[i])
		}
	}
	w.append(&batch)
}

// evaluate runs all groups from one minute to another.
func (w *kubeWatch) evaluate(from, until float64) {
	for minute := from; minute <= until; minute += kubeTick.Minutes() {
		firing := map[*kubePage]bool{}
		for _, g := range w.groups {
			g.Evaluate(w.Context(), w.time(minute))
			for _, r := range g.rules {
				must(w, cmp.Or(r.err, g.problem))
				if len(r.warnings) > 0 {
					w.Fatalf("%s warns: %q", r.name, r.warnings)
				}
			}
			for _, a := range g.Status().Alerts() {
				if a.State == status.Firing {
					firing[w.note(minute, a.Labels, a.Annotations)] = true
				}
			}
		}
		for _, p := range w.pages {
			if p.until == 0 && !firing[p] {
				p.until = minute
			}
		}
	}
}

func (w *kubeWatch) note(minute float64, ls, annotations labels.Labels) *kubePage {
	i := slices.IndexFunc(w.pages, func(p *kubePage) bool { return p.until == 0 && labels.Equal(p.labels, ls) })
	if i < 0 {
		subject := cmp.Or(ls.Get("workload"), ls.Get("persistentvolumeclaim"), ls.Get("pod"), ls.Get("node"), ls.Get("instance"))
		parts := slices.DeleteFunc([]string{ls.Get("cluster"), ls.Get("namespace"), subject}, func(part string) bool { return part == "" })
		name := strings.TrimSpace(ls.Get("alertname") + " " + strings.Join(parts, "/"))
		i = len(w.pages)
		w.pages = append(w.pages, &kubePage{name: name, labels: ls, from: minute, annotations: annotations})
	}
	p := w.pages[i]
	if len(p.summaries) == 0 || ls.Has("workload") {
		p.summaries = slices.Compact(append(p.summaries, annotations.Get("summary")))
	}
	return p
}

// wantPages compares all pages, each as "NAME FROM-UNTIL: SUMMARY | LATER SUMMARY".
func (w *kubeWatch) wantPages(want ...string) {
	w.Helper()
	var got []string
	for _, p := range w.pages {
		until := ""
		if p.until > 0 {
			until = fmt.Sprint(p.until)
		}
		got = append(got, fmt.Sprintf("%s %v-%s: %s", p.name, p.from, until, strings.Join(p.summaries, " | ")))
	}
	slices.Sort(got)
	if !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		w.Errorf("the pages are\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// kubeScrape is what all targets of a made-up cluster report at a minute.
type kubeScrape struct {
	*kubeWatch
	minute float64
	values map[string]float64
}

// simulateKubernetes scrapes a made-up cluster with the alerts for Kubernetes, hosts and services on.
func simulateKubernetes(t *testing.T, minutes float64, report func(s kubeScrape)) *kubeWatch {
	w := newKubeWatch(t, time.Unix(1.8e9, 0), definition.KubernetesAlerts, definition.HostAlerts, definition.ServiceAlerts)
	var before map[string]float64
	for minute := -1.0; minute <= minutes; minute += kubeTick.Minutes() {
		s := kubeScrape{w, minute, map[string]float64{}}
		report(s)
		all := maps.Clone(s.values)
		for name := range before {
			if _, stays := all[name]; !stays {
				all[name] = math.Float64frombits(value.StaleNaN)
			}
		}
		var batch series.Batch
		for name, v := range all {
			ls, err := parser.NewParser(parser.Options{}).ParseMetric(name)
			must(t, err)
			batch.AddSeries(ls.WithoutEmpty())
			batch.AddSample(w.time(minute).UnixMilli(), 0, v)
		}
		w.append(&batch)
		w.evaluate(minute, minute)
		before = s.values
	}
	return w
}

func (s kubeScrape) between(from, until float64) bool { return s.minute >= from && s.minute < until }

func (s kubeScrape) date(minute float64) float64 { return float64(s.time(minute).Unix()) }

func (s kubeScrape) set(v float64, format string, args ...any) {
	s.values[fmt.Sprintf(format, args...)] = v
}

func (s kubeScrape) flag(v bool, format string, args ...any) {
	s.set(map[bool]float64{true: 1}[v], format, args...)
}

// node reports a node at 10.0.0.1.
func (s kubeScrape) node(ready bool) {
	s.set(1, `kube_node_info{node="n", internal_ip="10.0.0.1"}`)
	s.flag(ready, `kube_node_status_condition{node="n", condition="Ready", status="true"}`)
	s.flag(!ready, `kube_node_status_condition{node="n", condition="Ready", status="unknown"}`)
}

// pod reports a pod of the namespace shop, on the node. Its owner is KIND/NAME or empty. It returns the labels of the pod.
func (s kubeScrape) pod(name, owner string, created float64, ready bool) string {
	own := fmt.Sprintf(`namespace="shop", pod=%q`, name)
	kind, ownerName, owned := strings.Cut(owner, "/")
	s.set(1, `kube_pod_owner{%s, owner_kind=%q, owner_name=%q, owner_is_controller="%v"}`, own, kind, ownerName, owned)
	s.set(1, `kube_pod_info{%s, node="n", created_by_kind=%q}`, own, kind)
	s.set(s.date(created), `kube_pod_created{%s}`, own)
	s.flag(ready, `kube_pod_status_ready{%s, condition="true"}`, own)
	return own
}

// restarted reports that the container of a pod ended at a minute, and started again at once.
func (s kubeScrape) restarted(pod string, minute float64, reason string) {
	s.set(1, `kube_pod_container_status_restarts_total{%s, container="app"}`, pod)
	s.set(s.date(minute), `kube_pod_container_state_started{%s, container="app"}`, pod)
	s.set(s.date(minute), `kube_pod_container_status_last_terminated_timestamp{%s, container="app"}`, pod)
	s.set(1, `kube_pod_container_status_last_terminated_reason{%s, container="app", reason=%q}`, pod, reason)
}

// during reports whether a cycle that begins at minute 0 is in its first minutes.
func (s kubeScrape) during(first, cycle float64) bool {
	return s.minute >= 0 && math.Mod(s.minute, cycle) < first
}

// initContainer reports an init container that runs or has completed. Its policy is Always for a sidecar, and otherwise empty.
// It returns the labels of the container.
func (s kubeScrape) initContainer(pod, name, policy string, running bool, restarts float64) string {
	own := fmt.Sprintf(`%s, container=%q`, pod, name)
	s.set(1, `kube_pod_init_container_info{%s, restart_policy=%q}`, own, policy)
	s.flag(running, `kube_pod_init_container_status_running{%s}`, own)
	s.flag(!running, `kube_pod_init_container_status_terminated{%s}`, own)
	s.flag(!running || policy == "Always", `kube_pod_init_container_status_ready{%s}`, own)
	s.set(restarts, `kube_pod_init_container_status_restarts_total{%s}`, own)
	return own
}

// initRestarted is restarted for the result of initContainer.
func (s kubeScrape) initRestarted(container string, minute float64, reason string) {
	s.set(s.date(minute), `kube_pod_init_container_state_started{%s}`, container)
	s.set(s.date(minute), `kube_pod_init_container_status_last_terminated_timestamp{%s}`, container)
	s.set(1, `kube_pod_init_container_status_last_terminated_reason{%s, reason=%q}`, container, reason)
}

// cronJobPod reports the pod of the newest Job of a CronJob, which is not ready. It returns the labels of the pod.
func (s kubeScrape) cronJobPod(cronJob string, everyMinutes float64) string {
	began := math.Floor(s.minute/everyMinutes) * everyMinutes
	job := fmt.Sprintf("%s-%.0f", cronJob, s.date(began)/60)
	return s.pod(job+"-a", "Job/"+job, began, false)
}

// target reports the scrape of an annotated pod.
func (s kubeScrape) target(pod string, up bool) {
	s.flag(up, `up{job="pods", instance="%x", %s}`, crc32.ChecksumIEEE([]byte(pod)), pod)
}
