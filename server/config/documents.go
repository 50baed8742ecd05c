package config

import (
	"errors"
	"strings"
	"time"
)

// Documents has the settings for documents.
type Documents struct {
	Database        string
	Timeout         time.Duration
	SlowQuery       time.Duration
	SortBytesMax    uint64
	SpillBytesMax   uint64
	ChangesAge      time.Duration
	ChangesBytesMax uint64
}

func (d *Documents) settings() []Setting {
	return []Setting{
		{Name: "documents.database", Default: "default", Help: "Database of the collections that /kv/docs names without a dot.",
			value: textValue{&d.Database}},
		{Name: "documents.timeout", Default: "2m", Help: "Timeout of a request to /kv/docs, or for one batch of an import or export.",
			value: durationValue{&d.Timeout}},
		{Name: "documents.slower-than", Default: "100ms", Help: "Duration above which a query of documents is listed as slow, with its plan.",
			value: durationValue{&d.SlowQuery}},
		{Name: "documents.max-sort-bytes", Default: "64MiB", Help: "Memory for a sort without an index, or for a $group; the rest goes to temporary files.",
			value: sizeValue{&d.SortBytesMax}},
		{Name: "documents.max-spill-bytes", Default: "16GiB", Help: "Disk space for the temporary files of all queries; 0 allows none.",
			value: sizeValue{&d.SpillBytesMax}},
		{Name: "documents.keep-changes", Default: "1h", Help: "Time for which a watcher of a collection can resume.",
			value: durationValue{&d.ChangesAge}},
		{Name: "documents.max-changes-bytes", Default: "64MiB", Help: "Bytes of changes that a collection keeps for its watchers.",
			value: sizeValue{&d.ChangesBytesMax}},
	}
}

func (d *Documents) validate(*Config) error {
	return errors.Join(
		check(d.Database != "" && len(d.Database) < 64 && !strings.ContainsAny(d.Database, "/\\. \"$\x00"),
			`documents.database is %q: use 1 to 63 bytes without a space or any of / \ . " $`, d.Database),
		within("documents.timeout", d.Timeout, time.Millisecond, 24*time.Hour),
		within("documents.slower-than", d.SlowQuery, time.Millisecond, 24*time.Hour),
		check(d.SortBytesMax >= 1<<20 && d.SortBytesMax <= 1<<30, "documents.max-sort-bytes is %s: use 1MiB to 1GiB", FormatSize(d.SortBytesMax)),
		check(d.SpillBytesMax <= 1<<44, "documents.max-spill-bytes is %s: use at most 16TiB", FormatSize(d.SpillBytesMax)),
		within("documents.keep-changes", d.ChangesAge, time.Second, 365*24*time.Hour),
		check(d.ChangesBytesMax >= 1<<20 && d.ChangesBytesMax <= 1<<40, "documents.max-changes-bytes is %s: use 1MiB to 1TiB", FormatSize(d.ChangesBytesMax)),
	)
}
