//go:build !sd_kubernetes && !sd_all

package discoveries

import (
	"context"
	"log/slog"
)

// RouteLogs does nothing: every kind in this build uses the logger that it is given.
func RouteLogs(*slog.Logger) {}

// Observe does nothing, for the same reason.
func Observe(context.Context, Observer) (stop func()) { return func() {} }
