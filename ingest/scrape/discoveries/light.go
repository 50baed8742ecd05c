//go:build !sd_kubernetes && !sd_all

package discoveries

import "log/slog"

// RouteLogs does nothing: every kind in this build uses the logger that it is given.
func RouteLogs(*slog.Logger) {}
