//go:build !darwin && !freebsd && !windows

package platform

// SystemLimits knows nothing here: callers read /proc, which also names the control group.
func SystemLimits() Limits { return Limits{} }
