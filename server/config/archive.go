package config

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/prometheus/common/model"

	"github.com/varve-db/varve/archive/bucket"
	"github.com/varve-db/varve/backup"
	"github.com/varve-db/varve/internal/s3client"
)

// Archive says where old partitions go, and when.
type Archive struct {
	To         string        // empty: there is no archive
	After      time.Duration // or Never
	CacheBytes uint64
	S3         S3
	Encryption string // see s3client.Options
}

// Never is the Archive.After of a server that only reads the archive.
const Never time.Duration = math.MaxInt64

// archiveCacheMin holds two of the largest reads.
const archiveCacheMin = 16 << 20

// What does not work with archive.to or with archived days.
var (
	ErrArchiveAndSize = errors.New("retention.size cannot be combined with the archive, because it could drop days before they " +
		"are archived: set retention.size=0, and bound the disk with archive.after")
	ErrArchiveAndRegions = errors.New("region.name cannot be combined with the archive, because regions exchange only what is " +
		"on their disks")
)

// Uploads reports whether partitions leave the disk.
func (a Archive) Uploads() bool { return a.To != "" && a.After != Never }

// InDirectory reports whether To names a directory.
func (a Archive) InDirectory() bool { return isDirectory(a.To) }

func isDirectory(place string) bool { return place != "" && !strings.HasPrefix(place, "s3://") }

func (a *Archive) settings() []Setting {
	return []Setting{
		{Name: "archive.to", value: textValue{&a.To},
			Help: "Long-term storage for old partitions: s3://bucket/path, or a directory that exists. It then has their only copy. Empty keeps them on disk. All nodes need the same bucket or shared directory."},
		{Name: "archive.after", Default: "35d", value: ageValue{&a.After},
			Help: "Age at which a partition moves to the archive: at least twice storage.partition-width. With never, the server only reads the archive."},
		{Name: "archive.cache-bytes", Default: "10GiB", value: sizeValue{&a.CacheBytes},
			Help: "Disk space for caching archived data that queries have downloaded. The cache takes at most a tenth of the disk."},
		{Name: "archive.s3.endpoint", value: textValue{&a.S3.Endpoint},
			Help: "Host and port of the S3 server for the archive; empty means AWS. Credentials come from the environment, as for backups."},
		{Name: "archive.s3.region", value: textValue{&a.S3.Region},
			Help: "Region of the archive's bucket; if empty, it is requested from the S3 server."},
		{Name: "archive.s3.insecure", Default: "false", value: boolValue{&a.S3.Insecure},
			Help: "Use plain HTTP to reach the S3 server for the archive."},
		{Name: "archive.s3.path-style", Default: "false", value: boolValue{&a.S3.PathStyle},
			Help: "Put the archive's bucket into the path, not into the host name."},
		{Name: "archive.s3.sse", value: textValue{&a.Encryption},
			Help: "Server-side encryption that each upload requests: AES256, aws:kms, or the ARN of a KMS key. Empty uses the bucket's default."},
	}
}

func (a *Archive) validate(c *Config) error {
	if a.To == "" {
		return nil
	}
	err := a.checkPlace(c)
	sseErr := s3client.CheckEncryption(a.Encryption)
	least := 2 * c.Storage.PartitionWidth
	return errors.Join(
		check(err == nil, "archive.to: %w", err),
		check(a.After >= least, "archive.after is %s: use at least two partitions, which is %s, or never",
			model.Duration(a.After), model.Duration(least)),
		check(a.CacheBytes >= archiveCacheMin, "archive.cache-bytes is %s: use at least %s",
			FormatSize(a.CacheBytes), FormatSize(archiveCacheMin)),
		a.S3.validate("archive"),
		check(sseErr == nil, "archive.s3.sse: %w", sseErr),
		c.FitsArchive(),
	)
}

// checkPlace does not touch a directory: a node has to start while its mount hangs.
func (a *Archive) checkPlace(c *Config) error {
	place := backup.Location{Where: a.To}
	switch {
	case !a.InDirectory():
		_, _, err := bucket.Split(a.To)
		return err
	case place.Check() != nil:
		return place.Check()
	case place.Inside(c.Storage.Path):
		return errors.New("it is inside storage.path, so the archive would be lost with the node's data: use another directory")
	case isDirectory(c.Backup.To) && place.Inside(c.Backup.To):
		return errors.New("it is inside backup.to, where old files are removed: use a directory beside it")
	}
	return nil
}

// FitsArchive returns an error for each setting that does not work with an archive.
func (c Config) FitsArchive() error {
	return errors.Join(
		check(c.Retention.Size == 0, "%w", ErrArchiveAndSize),
		check(c.Cluster.Region.Name == "", "%w", ErrArchiveAndRegions))
}

// Warnings names the settings that have no effect without archive.to, or with a directory.
func (a Archive) Warnings() (all []string) {
	for _, s := range a.settings() {
		if a.To == "" && s.value.String() != s.Default {
			all = append(all, fmt.Sprintf("%s has no effect without archive.to: all partitions stay on disk", s.Name))
		}
		if a.InDirectory() && strings.HasPrefix(s.Name, "archive.s3.") && s.value.String() != s.Default {
			all = append(all, fmt.Sprintf("%s has no effect, because archive.to is a directory", s.Name))
		}
	}
	return all
}

// ageValue is a duration, or never.
type ageValue struct{ p *time.Duration }

func (v ageValue) Set(s string) error {
	if s == "never" {
		*v.p = Never
	} else if err := durationValue(v).Set(s); err != nil {
		return fmt.Errorf("%w, or never", err)
	}
	return nil
}

func (v ageValue) String() string {
	const day = 24 * time.Hour
	switch {
	case *v.p == Never:
		return "never"
	case *v.p%day == 0:
		return fmt.Sprintf("%dd", *v.p/day) // Prometheus writes 35d as 5w.
	}
	return durationValue(v).String()
}
func (v ageValue) Type() string { return "duration or never" }
