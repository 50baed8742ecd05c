//go:build !linux && !darwin && !freebsd && !windows

package copied

func marksOf(string) marks { return marks{} }
