package twin

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"
)

// podQueries read short-lived series. Their values are whole numbers, so no sum depends on its order.
var podQueries = []string{
	"pod_work_total",
	"max by (node) (irate(pod_work_total[1h]) * on (pod) group_left (node) pod_info)",
	"sum by (pod) (pod_work_total) unless on (pod) pod_info{node='0'}",
	"quantile(0.9, pod_work_total)",
	"topk by (node) (1, pod_info)",
	"max_over_time(count by (node) (pod_info)[1h:10m])",
}

// podSamples is for how many of the last samples of a history there are pods.
const podSamples = 120

// addPods adds pods to a history. Each lives a few samples; some come back on another node.
func (w *twins) addPods(history map[string]*exported, until time.Time, every time.Duration) {
	r := rand.New(rand.NewPCG(w.seed, uint64(until.Unix())))
	every = min(every, 10*time.Minute) // a history has at least a day
	for i := range podSamples / 4 {
		pod, born := strconv.Itoa(i%20), until.Add(time.Duration(4*i-podSamples-12)*every)
		node := strconv.Itoa(r.IntN(3))
		for k := range 1 + r.IntN(10) {
			for _, own := range []map[string]string{{"__name__": "pod_work_total", "pod": pod}, {"__name__": "pod_info", "pod": pod, "node": node}} {
				key := fmt.Sprint(own)
				if history[key] == nil {
					history[key] = &exported{Metric: own}
				}
				s := history[key]
				s.Values = append(s.Values, float64(100*k+i))
				s.Timestamps = append(s.Timestamps, born.Add(time.Duration(k)*every).UnixMilli())
			}
		}
	}
}

// queryPods draws graphs over the lives of the last history's pods, the second time from Varve's cache.
func (w *twins) queryPods() {
	graph := span{time.Now().Truncate(time.Minute), 4 * time.Minute, 360}
	for _, text := range podQueries {
		w.compareQuery(text, false, graph)
		w.compareQuery(text, false, graph)
	}
}
