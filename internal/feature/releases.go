package feature

// Oldest has the level of OldestRelease. Every running node has all features up to it, so no part asks for those.
const Oldest = Archive

// OldestRelease is the oldest release whose nodes and regions run beside this version. The stores of all releases open.
const OldestRelease = "0.6.0"

// refused lists the releases with clusters before OldestRelease, each with its level and its successor.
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
