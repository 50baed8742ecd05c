//go:build (sd_kubernetes || sd_all) && unix

package monitors

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/varve-db/varve/ingest/scrape"
	"github.com/varve-db/varve/internal/kubefake"
)

// BenchmarkMonitorsCostTheirShare gives each ServiceMonitor a Service with one pod. The figures include the fake API
// server, which runs in the same process. Run it with -benchtime=1x.
func BenchmarkMonitorsCostTheirShare(b *testing.B) {
	for _, namespaces := range []int{10, 100} {
		for _, count := range []int{50, 500} {
			b.Run(fmt.Sprintf("monitors=%d/namespaces=%d", count, namespaces), func(b *testing.B) { measure(b, count, namespaces) })
		}
	}
}

func measure(b *testing.B, count, namespaces int) {
	target := httptest.NewServer(http.NotFoundHandler())
	defer target.Close()
	api := kubefake.New(b)
	objects := func(i, change int) (monitor, service kubefake.Object) {
		namespace, name := fmt.Sprint("team-", i%namespaces), fmt.Sprint("app-", i)
		// With this interval hardly a scrape falls into the measured time.
		spec := fmt.Sprintf(`"spec":{"selector":{"matchLabels":{"app":%q}},"endpoints":[{"port":"http","interval":"1d","path":"/%d"}]}`, name, change)
		service = kubefake.Workload(namespace, name, target.Listener.Addr().String())[1]
		service.Labels["change"] = fmt.Sprint(change)
		return kubefake.Object{Kind: "ServiceMonitor", Namespace: namespace, Name: name, Fields: spec}, service
	}
	for i := range count {
		monitor, _ := objects(i, 0)
		for _, o := range append(kubefake.Workload(monitor.Namespace, monitor.Name, target.Listener.Addr().String()), monitor) {
			api.Put(o)
		}
	}
	memory, began := usedBytes(), cpuTime(b)
	_, scraper := scrapeCluster(b, api, time.Second)
	awaitTargets(b, scraper, count, func(scrape.Target) bool { return true })
	time.Sleep(3 * time.Second) // for the last updates of discoveries
	b.ReportMetric((cpuTime(b)-began).Seconds()*1e3, "start-cpu-ms")
	b.ReportMetric(float64(usedBytes()-memory)/(1<<20), "MiB")
	b.ReportMetric(float64(api.Watches()), "watches")

	// Each change is alone in its round.
	const changes = 10
	cpuOf := func(change func(i int)) float64 {
		runtime.GC()
		began := cpuTime(b)
		for i := range changes {
			change(i)
			time.Sleep(1100 * time.Millisecond)
		}
		return (cpuTime(b) - began).Seconds() * 1e3 / changes
	}
	b.ReportMetric(cpuOf(func(int) {}), "idle-cpu-ms")
	b.ReportMetric(cpuOf(func(i int) {
		monitor, _ := objects(i, 1)
		api.Put(monitor)
	}), "monitor-cpu-ms")
	awaitTargets(b, scraper, changes, func(t scrape.Target) bool { return t.URL == target.URL+"/1" })
	b.ReportMetric(cpuOf(func(i int) {
		_, service := objects(i, 1)
		api.Put(service)
	}), "service-cpu-ms")
	awaitTargets(b, scraper, changes, func(t scrape.Target) bool { return t.Discovered.Get("__meta_kubernetes_service_label_change") == "1" })
	b.ReportMetric(0, "ns/op")
}

func awaitTargets(b *testing.B, scraper *scrape.Scraper, want int, counts func(scrape.Target) bool) {
	for until := time.Now().Add(time.Minute); time.Now().Before(until); time.Sleep(2 * time.Second) {
		n := 0
		for _, t := range scraper.Active() {
			if counts(t) {
				n++
			}
		}
		if n == want {
			return
		}
	}
	b.Fatalf("there are not %d such targets; the failures are %v", want, scraper.Failures())
}

// usedBytes returns the live heap and the stacks.
func usedBytes() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC() // The second one frees what pools had.
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc + stats.StackInuse)
}

func cpuTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
