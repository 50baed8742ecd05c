//go:build !darwin && !freebsd && !windows

package platform

// SystemLimits leaves the memory to its callers. They read /proc, where a container may show less than the machine has.
func SystemLimits() Limits { return Limits{OpenFiles: openFilesLimit()} }
