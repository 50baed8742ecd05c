//go:build sd_kubernetes || sd_all

package discoveries

import (
	"log/slog"
	"sync"

	_ "github.com/prometheus/prometheus/discovery/kubernetes" // kubernetes_sd_configs
	"k8s.io/klog/v2"
)

var routeLogs sync.Once

// RouteLogs sends the messages of Kubernetes's client, such as a denied watch, to log. The
// client has one logger for the process, so only the first call counts.
func RouteLogs(log *slog.Logger) {
	routeLogs.Do(func() { klog.SetSlogLogger(log.With("discovery", "kubernetes")) })
}
