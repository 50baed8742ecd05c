package config

import (
	"errors"
	"strings"
	"time"

	"github.com/varve-db/varve/internal/s3client"
)

const keepObjectsMax = 10 * 365 * 24 * time.Hour

// Blobs says how the object store of large values is reached.
type Blobs struct {
	S3          S3
	Timeout     time.Duration
	KeepObjects time.Duration
}

func (b *Blobs) settings() []Setting {
	return []Setting{
		{Name: "kv.s3.endpoint", Help: "Host and port of the S3 server for keyspaces whose policy has external; empty means AWS. Credentials come from the environment, as for backups.",
			value: textValue{&b.S3.Endpoint}},
		{Name: "kv.s3.region", Help: "Region of the buckets; if empty, it is requested from the S3 server.",
			value: textValue{&b.S3.Region}},
		{Name: "kv.s3.insecure", Default: "false", Help: "Use plain HTTP to reach the S3 server.",
			value: boolValue{&b.S3.Insecure}},
		{Name: "kv.s3.path-style", Default: "false", Help: "Put the bucket into the path, not into the host name.",
			value: boolValue{&b.S3.PathStyle}},
		{Name: "kv.s3.timeout", Default: "1m", Help: "Longest wait for the S3 server to accept or send more bytes. A request is sent up to eight times.",
			value: durationValue{&b.Timeout}},
		{Name: "kv.s3.keep-deleted", Default: "1h", Help: "Least time for which the object of a deleted or replaced value stays. It also stays while a backup in backup.to needs it. Downloads at other nodes and backups in other places rely on this time.",
			value: durationValue{&b.KeepObjects}},
	}
}

func (b *Blobs) validate(*Config) error {
	return errors.Join(
		b.S3.validate("kv"),
		within("kv.s3.timeout", b.Timeout, 100*time.Millisecond, time.Hour),
		within("kv.s3.keep-deleted", b.KeepObjects, time.Second, keepObjectsMax),
	)
}

// S3 says how an S3 server is reached.
type S3 struct {
	Endpoint, Region    string
	Insecure, PathStyle bool
}

// Options returns the options of a client. A timeout of 0 is the client's default.
func (s S3) Options(timeout time.Duration) s3client.Options {
	return s3client.Options{Endpoint: s.Endpoint, Region: s.Region, Insecure: s.Insecure, PathStyle: s.PathStyle, Timeout: timeout}
}

func (s S3) validate(section string) error {
	return check(!strings.ContainsAny(s.Endpoint, "/@ "),
		"%[1]s.s3.endpoint is more than a host and a port: write it as minio.example:9000, and set %[1]s.s3.insecure for plain HTTP", section)
}

// KeepObjects returns the least time for which the object of a deleted value stays. The members of a cluster may each
// have their own directory of backups, which the leader cannot read. So there an object stays as long as backups do.
func (c Config) KeepObjects(inCluster bool, now time.Time) time.Duration {
	if !inCluster || c.Backup.To == "" || c.Backup.Location().IsBucket() {
		return c.Blobs.KeepObjects
	}
	backupsKept := min(c.Backup.Schedule.Span(now, c.Backup.Keep), keepObjectsMax)
	return min(c.Blobs.KeepObjects+backupsKept, keepObjectsMax)
}
