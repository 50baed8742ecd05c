package pebblekv

// Idle reports whether dir has a store that nobody has open.
func Idle(dir string) bool {
	if !HasStore(dir) {
		return false
	}
	release, err := lockUnchanged(dir)
	return err == nil && release() == nil
}
