package bucket

import (
	"io"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// meters count the traffic. A directory counts its calls as the requests that a bucket would get.
type meters struct {
	requests       *prometheus.CounterVec
	sent, received prometheus.Counter // bytes
}

func newMeters(metrics prometheus.Registerer) meters {
	requests := promauto.With(metrics).NewCounterVec(prometheus.CounterOpts{
		Name: "varve_archive_requests_total", Help: "Requests to the archive's bucket, repeated ones included.",
	}, []string{"method"})
	moved := promauto.With(metrics).NewCounterVec(prometheus.CounterOpts{
		Name: "varve_archive_transferred_bytes_total", Help: "Bytes of objects that were sent to the archive's bucket or received from it.",
	}, []string{"direction"})
	requests.WithLabelValues(http.MethodGet)
	requests.WithLabelValues(http.MethodPut)
	return meters{requests, moved.WithLabelValues("sent"), moved.WithLabelValues("received")}
}

func (m meters) count(method string) { m.requests.WithLabelValues(method).Inc() }

type counted struct {
	io.ReadCloser
	bytes prometheus.Counter
}

// Read implements io.Reader.
func (c counted) Read(p []byte) (int, error) {
	n, err := c.ReadCloser.Read(p)
	c.bytes.Add(float64(n))
	return n, err
}
