package main

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
)

// scrapeLoad is a job whose targets have like pages.
type scrapeLoad struct {
	name             string
	targets, samples int
	every            time.Duration
	format           expfmt.FormatType
	// lingers says that the series of former pods count too. Samples with timestamps get no stale markers.
	lingers bool
	// keepClassic sets always_scrape_classic_histograms.
	keepClassic bool
	// service writes the pages in place of write.
	service *nativeService
	// write writes the text of a target's page in an interval.
	write func(w io.Writer, target, tick int)
}

func scrapeLoads() ([]scrapeLoad, error) {
	pages, samples, err := exporterPages()
	if err != nil {
		return nil, err
	}
	const fast, slow = 2 * time.Second, 5 * time.Second
	const text, openMetrics, protobuf = expfmt.TypeTextPlain, expfmt.TypeOpenMetrics, expfmt.TypeProtoDelim
	node := func(w io.Writer, target, tick int) { fmt.Fprint(w, pages[(target%(scrapePages/2)+tick)%scrapePages]) }
	return []scrapeLoad{
		{name: "state-changing", targets: 2, samples: statePods * stateMetrics, every: fast, format: text, write: statePage(1)},
		{name: "state-rollout", targets: 2, samples: statePods * stateMetrics, every: fast, format: text, write: statePage(10)},
		{name: "state-steady", targets: 2, samples: statePods * stateMetrics, every: fast, format: text, write: statePage(0)},
		{name: "cadvisor-changing", targets: 25, samples: cadvisorSamples, every: fast, format: text, write: cadvisorPage(1), lingers: true},
		{name: "cadvisor-steady", targets: 25, samples: cadvisorSamples, every: fast, format: text, write: cadvisorPage(0)},
		{name: "cadvisor-large", targets: 125, samples: cadvisorSamples, every: 3 * slow, format: text, write: cadvisorPage(0)},
		{name: "node", targets: 200, samples: samples, every: slow, format: text, write: node},
		{name: "exemplars", targets: 50, samples: serviceSamples, every: fast, format: openMetrics, write: servicePage(10)},
		{name: "exemplars-busy", targets: 50, samples: serviceSamples, every: fast, format: openMetrics, write: servicePage(1)},
		{name: "protobuf", targets: 50, samples: serviceSamples, every: fast, format: protobuf, write: servicePage(0)},
		{name: "protobuf-hosts", targets: 100, samples: samples, every: fast, format: protobuf, write: node},
		{
			name: "protobuf-changing", targets: 25, samples: cadvisorSamples, every: fast,
			format: protobuf, write: cadvisorPage(1), lingers: true,
		},
		{
			name: "protobuf-native", targets: 50, samples: serviceRoutes, every: fast,
			format: protobuf, service: newNativeService(serviceRoutes, false),
		},
		{
			name: "protobuf-native-large", targets: 10, samples: 10 * serviceRoutes, every: fast,
			format: protobuf, service: newNativeService(10*serviceRoutes, false),
		},
		{
			name: "protobuf-native-exemplars", targets: 50, samples: serviceRoutes, every: fast,
			format: protobuf, service: newNativeService(serviceRoutes, true),
		},
		{
			name: "protobuf-native-classic", targets: 50, samples: serviceRoutes * seriesOfBothKinds, every: fast,
			format: protobuf, service: newNativeService(serviceRoutes, true), keepClassic: true,
		},
	}, nil
}

const (
	statePods, stateMetrics       = 1000, 25
	cadvisorPods, cadvisorMetrics = 40, 50
	cadvisorSamples               = cadvisorPods * cadvisorMetrics
	serviceRoutes, serviceBuckets = 100, 8
	serviceSamples                = serviceRoutes * (serviceBuckets + 2)
)

// podIDs returns 64 hexadecimal digits for each of a target's pods, after so many were replaced.
func podIDs(target, pods, replaced int) []string {
	ids := make([]string, pods)
	for i := range ids {
		generation := (replaced + i*7%pods) / pods
		ids[i] = fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, target, i, generation)))
	}
	return ids
}

// statePage writes pages like those of kube-state-metrics. Each interval replaces so many pods.
func statePage(replaced int) func(w io.Writer, target, tick int) {
	return func(w io.Writer, target, tick int) {
		pods := podIDs(target, statePods, replaced*tick)
		for i, id := range pods {
			pods[i] = fmt.Sprintf(`namespace="team-%d",pod="service-%d-%s",uid="%s",container="app"`, i%20, i/5, id[:15], id[15:51])
		}
		for m := range stateMetrics {
			fmt.Fprintf(w, "# HELP kube_pod_container_state_%d A state of the container.\n# TYPE kube_pod_container_state_%[1]d gauge\n", m)
			for i, pod := range pods {
				fmt.Fprintf(w, "kube_pod_container_state_%d{%s} %d\n", m, pod, (i+m)%2)
			}
		}
	}
}

// cadvisorPage writes pages like a kubelet's, with timestamps. Each interval replaces so many pods.
func cadvisorPage(replaced int) func(w io.Writer, target, tick int) {
	return func(w io.Writer, target, tick int) {
		pods, now := podIDs(target, cadvisorPods, replaced*tick), time.Now().UnixMilli()
		for i, id := range pods {
			pods[i] = fmt.Sprintf(`container="app",id="/kubepods.slice/kubepods-burstable.slice/kubepods-burstable-pod%s.slice/`+
				`cri-containerd-%s.scope",image="registry.example.com/team/service-%d:1.2.3",name="%[2]s",namespace="team-%[3]d",pod="service-%[3]d-%s"`,
				id[15:51], id, i, id[:15])
		}
		for m := range cadvisorMetrics {
			fmt.Fprintf(w, "# HELP container_resource_%d_total What the container has used.\n# TYPE container_resource_%[1]d_total counter\n", m)
			for i, pod := range pods {
				fmt.Fprintf(w, "container_resource_%d_total{%s} %d %d\n", m, pod, m%2*(tick+1000)*(i+m)*4096, now-int64(i))
			}
		}
	}
}

// servicePage writes a histogram for each route.
// Unless lasts is 0, half of the buckets have an exemplar, which changes after so many intervals.
func servicePage(lasts int) func(w io.Writer, target, tick int) {
	began := int(time.Now().Unix()) - serviceRoutes
	return func(w io.Writer, target, tick int) {
		const name = "http_request_duration_seconds"
		fmt.Fprintf(w, "# HELP %s The time of requests.\n# TYPE %[1]s histogram\n", name)
		for route := range serviceRoutes {
			pairs := fmt.Sprintf(`code="200",handler="/api/v1/route/%d",method="GET"`, route)
			for i, le := range [serviceBuckets]string{"0.005", "0.025", "0.1", "0.25", "1.0", "2.5", "10.0", "+Inf"} {
				fmt.Fprintf(w, `%s_bucket{%s,le="%s"} %d`, name, pairs, le, (i+1)*tick*route)
				if lasts > 0 && i < serviceBuckets/2 {
					n := (tick + route) / lasts
					fmt.Fprintf(w, ` # {trace_id="%08x%08x%08x%08x"} 0.004 %d`, target, route, i, n, began+n)
				}
				fmt.Fprintln(w)
			}
			fmt.Fprintf(w, "%s_sum{%s} %d.5\n%[1]s_count{%[2]s} %[4]d\n", name, pairs, tick*route, serviceBuckets*tick*route)
		}
		fmt.Fprintln(w, "# EOF")
	}
}

// scrapeTarget gives each server the same pages in the same order.
type scrapeTarget struct {
	format expfmt.FormatType
	pageAt func(tick int) ([]byte, error)

	mu   sync.Mutex
	tick int
	got  map[string]bool // the paths that have got the page of this tick
	last []byte
	err  error
}

// newTargets returns the targets of a load. Pages in protobuf or OpenMetrics cost more to write than to scrape, so targets share them.
func (l scrapeLoad) newTargets() []*scrapeTarget {
	var shared [scrapePages]func() ([]byte, error)
	for tick := range shared {
		shared[tick] = sync.OnceValues(func() ([]byte, error) { return l.gzipped(0, tick) })
	}
	targets := make([]*scrapeTarget, l.targets)
	for i := range targets {
		targets[i] = &scrapeTarget{format: l.format, pageAt: func(tick int) ([]byte, error) {
			if l.format == expfmt.TypeTextPlain {
				return l.gzipped(i, tick)
			}
			return shared[tick%scrapePages]()
		}}
	}
	return targets
}

func (t *scrapeTarget) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	page, err := t.page(r.URL.Path)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", string(expfmt.NewFormat(t.format)))
	w.Header().Set("Content-Encoding", "gzip")
	_, _ = w.Write(page) // a loss shows in up
}

var packers = sync.Pool{New: func() any { return gzip.NewWriter(nil) }}

// page returns a gzipped page. The first server that asks again begins the next interval.
func (t *scrapeTarget) page(path string) ([]byte, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.got == nil || t.got[path] {
		t.tick++
		t.got = map[string]bool{}
		t.last, t.err = t.pageAt(t.tick)
	}
	t.got[path] = true
	return t.last, t.err
}

func (l scrapeLoad) gzipped(target, tick int) (_ []byte, err error) {
	var packed bytes.Buffer
	z := packers.Get().(*gzip.Writer)
	defer packers.Put(z)
	z.Reset(&packed)
	if l.format == expfmt.TypeProtoDelim {
		err = l.writeProtobuf(z, target, tick)
	} else {
		l.write(z, target, tick)
	}
	err = errors.Join(err, z.Close())
	return packed.Bytes(), err
}

func (l scrapeLoad) writeProtobuf(w io.Writer, target, tick int) error {
	if l.service != nil {
		return l.service.writeNextPage(w)
	}
	var text bytes.Buffer
	l.write(&text, target, tick)
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(&text)
	for _, name := range slices.Sorted(maps.Keys(families)) {
		err = errors.Join(err, expfmt.NewEncoder(w, expfmt.NewFormat(expfmt.TypeProtoDelim)).Encode(families[name]))
	}
	return err
}
