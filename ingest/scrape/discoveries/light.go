//go:build !sd_kubernetes && !sd_all

package discoveries

import (
	"context"
	"errors"
	"log/slog"
	"net/http"

	"github.com/prometheus/prometheus/discovery"
)

// RouteLogs does nothing: every kind in this build uses the logger that it is given.
func RouteLogs(*slog.Logger) {}

// Observe does nothing, for the same reason.
func Observe(context.Context, Observer) (stop func()) { return func() {} }

// HasKubernetes says whether this build can use a Cluster.
const HasKubernetes = false

// Connect fails in this build.
func (Cluster) Connect() (client *http.Client, server string, err error) {
	return nil, "", errors.ErrUnsupported
}

// Discovery finds nothing in this build.
func (Cluster) Discovery(string, string, bool) discovery.Config { return discovery.StaticConfig{} }

// ParseSelector fails in this build.
func ParseSelector(string) (func(map[string]string) bool, error) { return nil, errors.ErrUnsupported }
