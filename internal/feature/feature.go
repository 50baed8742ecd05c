package feature

// Feature is something that nodes or folders of an older release do not understand. Its number is its level.
type Feature uint32

// The features, from level 2 on.
const (
	Rows              Feature = iota + 2 // rows of rules and notifications in the samples' log
	NamedKeyspaces                       // in the log of the memory keyspaces
	Grace                                // retention.grace
	Repairs                              // digests of keys, repairs, and the settings of keyspaces
	Shards                               // the map of shards, and all that goes by it
	Fleet                                // keys over shards, forwarding, HA pairs, and replacements
	Regions                              // regions, and keyspaces with copies
	Views                                // saved views
	ExtendedKeys                         // newer effects and rows of memory keyspaces
	ExtendedDocuments                    // newer rows of collections
	Scale                                // layouts, a dedicated first shard, caps of series, the deputy, cancelled moves, and catch_up
	Reopening                            // samples in days that a cluster has dropped
	Restrictions                         // relays of restricted callers and of filtered deletions
	Archive                              // the catalog of days in a bucket

	// Newest has the level and the format of this version.
	Newest = Archive
)

var table = [Newest + 1]struct {
	format int
	cause  string // of a store's rise to the format
}{
	Rows:           {1, ""},
	NamedKeyspaces: {1, ""},
	Grace:          {1, ""},
	Repairs:        {1, ""},
	Shards:         {2, "the cluster has shards"}, // A store of a further shard opens at no lower level.
	Fleet:          {3, "keys are placed on shards, or a transaction spans shards"},
	Regions:        {4, "the cluster has a region or a keyspace with copies, or uses a feature of a later format"},
	Views:          {5, "a view was saved"},
	ExtendedKeys:   {6, "a hash field expires, a string has more than 64 MiB, or the folder is new and serves Redis clients"},
	ExtendedDocuments: {7,
		"a collection has a collation, a hidden index, a long _id or index entry, or a schema that is off or has a new operator"},
	Scale:        {8, "a tenant has a layout, or shard 1 was drained"},
	Reopening:    {9, "samples were written into days that the cluster had dropped"},
	Restrictions: {9, ""}, // It stores nothing.
	Archive:      {10, "a day was archived"},
}

// Level returns the lowest level of a node that understands f.
func (f Feature) Level() uint32 { return uint32(f) }

// Format returns the data format of a folder that has rows of f.
func (f Feature) Format() int { return table[f].format }

// Bind returns a member's Has or Use for f, as parts take them.
func (f Feature) Bind(check func(Feature) error) func() error {
	return func() error { return check(f) }
}

// Cause says what raises a store to a format.
func Cause(format int) string {
	for _, row := range table {
		if row.format == format {
			return row.cause
		}
	}
	return ""
}
