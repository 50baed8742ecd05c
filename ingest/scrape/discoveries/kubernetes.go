//go:build sd_kubernetes || sd_all

package discoveries

import (
	"context"
	"log/slog"
	"sync"

	_ "github.com/prometheus/prometheus/discovery/kubernetes" // kubernetes_sd_configs
	"k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/client-go/tools/metrics"
	"k8s.io/klog/v2"
)

var routeLogs sync.Once

// RouteLogs sends the messages of Kubernetes's client, such as a denied watch, to log. The
// client has one logger for the process, so only the first call counts.
func RouteLogs(log *slog.Logger) {
	routeLogs.Do(func() { klog.SetSlogLogger(log.With("discovery", "kubernetes")) })
}

// observers maps the Done channel of a discovery's context to its Observer. The client's hooks
// are those of the process. Prometheus gives the client only that channel, and not the
// context's values, so nothing else tells whose request has failed.
var observers sync.Map

func init() {
	runtime.ErrorHandlers = append(runtime.ErrorHandlers, reportError)
	metrics.Register(metrics.RegisterOpts{RequestResult: responses{}})
}

// Observe reports to o the errors of the Kubernetes discovery that runs with ctx, until stop is called.
// No other discovery may run with the same ctx.
func Observe(ctx context.Context, o Observer) (stop func()) {
	observers.Store(ctx.Done(), o)
	return func() { observers.Delete(ctx.Done()) }
}

func observerOf(ctx context.Context) (Observer, bool) {
	found, _ := observers.Load(ctx.Done())
	o, ok := found.(Observer)
	return o, ok
}

// reportError gets the error of a list or a watch. A watch that has merely expired does not come here.
func reportError(ctx context.Context, err error, _ string, _ ...any) {
	if o, ok := observerOf(ctx); ok && err != nil {
		o.Failed(err.Error())
	}
}

// responses gets the status code of each request. It finds the two failures that the client
// retries without a word: an API server that is away, and one that is overloaded.
type responses struct{}

// Increment implements metrics.ResultMetric.
func (responses) Increment(ctx context.Context, code, _, host string) {
	o, ok := observerOf(ctx)
	switch {
	case !ok:
	case code == "<error>":
		o.Unavailable("the API server " + host + " cannot be reached")
	case code == "429":
		o.Unavailable("the API server " + host + " responds with 429 Too Many Requests")
	default:
		o.Available()
	}
}
