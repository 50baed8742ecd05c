package member

// keysPart is what a member keeps to protect its copy of the keyspaces.
type keysPart struct {
	levels levels
}
