package changes

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/internal/kubetest"
	"github.com/varve-db/varve/query"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/local"
)

// searchedMetrics keep the tests fast. They have the strangers that change most in the recorded incident.
var searchedMetrics = regexp.MustCompile(`^(kube_(pod|deployment|job|node|persistentvolumeclaim)_|container_memory_|varve_kv_|apiserver_watch_cache_r)`)

func recordedStore(t *testing.T, name string) *store {
	recorded, err := kubetest.Recording(name)
	if err != nil {
		t.Fatal(err)
	}
	s := newStore(t)
	for _, r := range recorded {
		if !searchedMetrics.MatchString(r.Labels.Get("__name__")) {
			continue
		}
		s.batch.AddSeries(r.Labels)
		for i, at := range r.Times {
			s.batch.AddSample(at, 0, r.Values[i])
		}
	}
	s.commit()
	return s
}

// wantCauses compares the sentences of the likely causes. They must also be the first leads, and their queries must give their points.
func (s *store) wantCauses(r Request, want ...string) {
	s.Helper()
	report, err := s.find(r)
	if err != nil {
		s.Fatal(r.Query, err)
	}
	var got []string
	for i, f := range report.Findings {
		got = append(got, f.Sentence)
		if f != report.Leads[i] {
			s.Errorf("%s: the cause %q is not lead %d", r.Query, f.Sentence, i)
		}
		if drawn := s.draw(f.Query, report); fmt.Sprint(drawn) != fmt.Sprint(f.origin.values) {
			s.Errorf("%s gives %v, and the finding has %v", f.Query, drawn, f.Points)
		}
	}
	if !slices.Equal(got, want) {
		s.Errorf("%s: the causes are %q, want %q%s", r.Query, got, want, describe(report))
	}
}

func (s *store) draw(text string, r *Report) (values []float64) {
	g := grid{end: r.End, step: r.Step, points: int((r.End-r.BaselineStart)/r.Step) + 1}
	err := s.engine.RunGroup(s.Context(), local.New(s.db, series.DefaultTenant), query.Request{Query: text},
		func(ctx context.Context, group *query.Group) (err error) {
			values, err = (&search{group: group}).line(ctx, text, g)
			return err
		})
	if err != nil {
		s.Fatal(text, err)
	}
	return values
}

func recordedTime(hour, minute int) time.Time {
	return time.Date(2027, 1, 4, hour, minute, 0, 0, time.UTC)
}

func TestAPodLeadsWithItsReasonAndRollout(t *testing.T) {
	s := recordedStore(t, kubetest.Incident)
	ask := func(text string) Request {
		return Request{Query: text, Start: recordedTime(13, 55), End: recordedTime(13, 58)}
	}
	const killed = "The container web ended with OOMKilled. It ran out of memory."
	const rollout = "The rollout of web started 2 pods with version docker.io/library/ne:test between 13:52 UTC and 13:53 UTC. " +
		"The version before was docker.io/library/pause:test."
	for _, text := range []string{
		`max_over_time(kube_pod_container_status_waiting_reason{pod="web-f89cfc86b-ndbcs",reason="CrashLoopBackOff"}[5m])`,
		`kube_deployment_spec_replicas{namespace="shop",deployment="web"} - kube_deployment_status_replicas_available{deployment="web"}`,
		`label_replace(kube_pod_owner, "workload", "$1", "owner_name", "(.+)-.+") and on (workload) label_replace(vector(1), "workload", "web", "", "")`,
	} {
		s.wantCauses(ask(text), killed, rollout)
	}
	// The third cause is container_memory_failcnt of the same pods.
	s.wantCauses(ask(`sum(kube_pod_container_status_restarts_total{namespace="shop",pod=~"web-.*"})`),
		killed, rollout, "The average value rose from 5.7 to 5.49e+03.")
	s.wantCauses(ask(`kube_pod_status_phase{pod="report-bc498c866-cgz5c",phase="Pending"} > 0`), "The scheduler finds no node for the pod.")
	// A healthy pod of another namespace has no part in all that.
	s.wantCauses(ask(`kube_pod_status_ready{pod="coredns-868554565b-zrjq8",condition="true"}`))
}

// addRequests gives each recorded pod of the namespace shop counters of requests, in the one job of all annotated pods.
// The pods with the prefix fail a quarter of their requests, and the others one in a hundred.
func (s *store) addRequests(failing string) {
	recorded, err := kubetest.Recording(kubetest.Incident)
	if err != nil {
		s.Fatal(err)
	}
	for _, r := range recorded {
		if r.Labels.Get("__name__") != "kube_pod_owner" || r.Labels.Get("namespace") != "shop" {
			continue
		}
		pod := r.Labels.Get("pod")
		errorShare := 0.01
		if strings.HasPrefix(pod, failing) {
			errorShare = 0.25
		}
		for code, share := range map[string]float64{"200": 1 - errorShare, "500": errorShare} {
			s.batch.AddSeries(labels.FromStrings("__name__", "requests_total", "job", "kubernetes-pods", "namespace", "shop", "pod", pod, "code", code))
			for _, at := range r.Times {
				s.batch.AddSample(at, 0, share*float64(at-r.Times[0])/100)
			}
		}
	}
	s.commit()
}

func TestATeamsAlertLeadsWithItsRollout(t *testing.T) {
	s := recordedStore(t, kubetest.Incident)
	s.addRequests("web-f89cfc86b-")
	// A neighbour has had a harmless rollout a few minutes earlier.
	var times []int64
	for at := recordedTime(13, 36); at.Before(recordedTime(14, 0)); at = at.Add(30 * time.Second) {
		times = append(times, at.Unix())
	}
	for pod, isNew := range map[string]bool{"api-5d9c7b6f4-a": false, "api-6f8b4c7d9-b": true} {
		life := slices.DeleteFunc(slices.Clone(times), func(at int64) bool { return isNew != (at >= recordedTime(13, 48).Unix()) })
		s.add(labels.FromStrings("__name__", "requests_total", "job", "kubernetes-pods", "namespace", "shop", "pod", pod, "code", "200"),
			life, func(i int) float64 { return 30 * float64(i) })
		s.add(labels.FromStrings("__name__", "kube_pod_owner", "job", "kube-state-metrics", "namespace", "shop", "pod", pod,
			"owner_kind", "ReplicaSet", "owner_name", pod[:len(pod)-2]), life, func(int) float64 { return 1 })
	}
	s.commit()
	for _, selection := range []string{`namespace="shop"`, `namespace=~"shop|absent"`, `namespace="shop",pod=~".+-.+"`} {
		text := fmt.Sprintf(`sum(rate(requests_total{%s,code="500"}[2m])) / sum(rate(requests_total{%[1]s}[2m])) > 0.05`, selection)
		report, err := s.find(Request{Query: text, Start: recordedTime(13, 55), End: recordedTime(13, 58)})
		if err != nil {
			t.Fatal(err)
		}
		if len(report.Findings) == 0 || !strings.HasPrefix(report.Findings[0].Sentence, "The rollout of web started 2 pods") {
			t.Errorf("%s: the rollout does not lead:%s", selection, describe(report))
		}
		if len(report.Rollouts) < 2 {
			t.Errorf("%s: the neighbour's rollout is not listed", selection)
		}
		for _, f := range report.Leads {
			if strings.HasPrefix(f.Metric, "apiserver_") || strings.HasPrefix(f.Metric, "varve_") {
				t.Errorf("%s: %s is a lead:%s", selection, f.Metric, describe(report))
			}
		}
	}
}

func TestEachRecordedFailureLeadsWithItsReason(t *testing.T) {
	s := recordedStore(t, kubetest.Scenarios)
	const unready = "The pod is not ready for minutes, and Kubernetes gives no reason."
	for workload, want := range map[string][]string{
		"shop/cart":     {"The container app ended with OOMKilled. It ran out of memory."},
		"shop/orders":   {"The init container migrate ended with Error."},
		"shop/thumbs":   {"The container app cannot start: ImagePullBackOff."},
		"shop/uploads":  {"The volume claim files is not bound.", "The scheduler finds no node for the pod."},
		"shop/catalog":  {unready, "The rollout of catalog started 1 pod between 14:20 UTC and 14:21 UTC."},
		"team/wiki":     {"The Deployment cannot create its pods. A quota or a policy may refuse them."},
		"batch/reindex": {"The container app ended with Error.", "The Job has failed: BackoffLimitExceeded."},
		"shop/frontend": nil,
		"batch/sitemap": nil,
	} {
		namespace, name, _ := strings.Cut(workload, "/")
		// The link of a built-in alert selects a recording, which need not have a baseline.
		text := fmt.Sprintf(`builtin:kubernetes_pod_unhealthy{namespace=%q, workload=%q}`, namespace, name)
		s.wantCauses(Request{Query: text, Start: recordedTime(14, 24), End: recordedTime(14, 30), Jobs: OwnJobs}, want...)
	}
}
