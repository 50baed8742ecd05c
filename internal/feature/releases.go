package feature

// This file says which older releases may run in one cluster with this version during a rolling upgrade. It also gives
// the release names for the error that refuses an older node (server/member/tooold.go).
//
// A Feature is an ability that a release has added. Features are numbered in the order of their arrival. A node
// announces the number of its newest Feature to the others, and that number is its level.

// Oldest is the newest Feature of OldestRelease. Every node that may run has all features up to it, so no code needs to
// check for those.
const Oldest = Archive

// OldestRelease is the oldest release that this version works with, in one cluster or as a replicating region. The
// limit is only for running nodes: this version opens the data directory of any release.
const OldestRelease = "0.6.0"

// refused lists the releases before OldestRelease that could form a cluster, oldest first. Each has its newest Feature,
// and the release to upgrade to next.
var refused = []struct {
	newest        Feature
	release, next string
}{
	{NamedKeyspaces, "0.2.0", "0.3.0"},
	{ExtendedDocuments, "0.3.0", "0.4.0"},
	{Scale, "0.4.0", "0.5.0"},
	{Restrictions, "0.5.0", OldestRelease},
}

// ReleaseOf returns the release of a node whose level is below that of Oldest, and the release that it has to take next.
func ReleaseOf(level uint32) (release, next string) {
	for _, r := range refused {
		if release, next = r.release, r.next; level <= r.newest.Level() {
			break
		}
	}
	return release, next
}
