package keyspace

// Releases up to 0.9.0 wrote these empty rows to raise the data format of a store. Nothing writes or removes them,
// so whatever reads their families has to know them. The family Shards may have such a row too, "f".
const (
	ExtendedKey          = string(Structures) + "\x00\x00\x00\x00\x00\x00f"
	DocumentsExtendedKey = string(Documents) + "e"
)

// StructuresLogEnd lies behind the log of the memory keyspaces, and before all their rows.
const StructuresLogEnd = string(Structures) + "\x00\x00\x00\x01"

// ReopenedKey is the row "reopened" of the family Node. It says where a cluster's log has opened dropped days.
const ReopenedKey = string(Node) + "reopened\x00\x01"

// ArchivedKey has the revision of the archive's catalog. It is written with each change, and is never removed.
const ArchivedKey = string(Archive) + "r"
