package config

import (
	"errors"
	"fmt"
	"strings"

	"github.com/varve-db/varve/backup"
)

// Backup says where and when the server backs itself up.
type Backup struct {
	To       string
	Schedule backup.Schedule
	Keep     int
	S3       S3
}

// Location returns where the backups go.
func (b Backup) Location() backup.Location {
	return backup.Location{Where: b.To, Bucket: b.S3.Options(0)}
}

func (b *Backup) settings() []Setting {
	return []Setting{
		{Name: "backup.to", Help: "Where the server stores its backups: a directory, or s3://bucket/path. Empty disables them. All nodes of a cluster need the same value.",
			value: textValue{&b.To}},
		{Name: "backup.schedule", Default: "1d", Help: "When backups are made, in UTC: an interval such as 6h, a cron expression such as \"30 2 * * *\", or none for backups on request only.",
			value: scheduleValue{&b.Schedule}},
		{Name: "backup.keep", Default: "7", Help: "How many scheduled backups stay in backup.to; 0 keeps all. A backup on request displaces none of them, and stays until so many newer backups exist.",
			value: countValue{&b.Keep}},
		{Name: "backup.s3.endpoint", Help: "Host and port of the S3 server for backups; empty means AWS.",
			value: textValue{&b.S3.Endpoint}},
		{Name: "backup.s3.region", Help: "Region of the bucket for backups; if empty, it is requested from the S3 server.",
			value: textValue{&b.S3.Region}},
		{Name: "backup.s3.insecure", Default: "false", Help: "Use plain HTTP to reach the S3 server for backups.",
			value: boolValue{&b.S3.Insecure}},
		{Name: "backup.s3.path-style", Default: "false", Help: "Put the bucket for backups into the path, not into the host name.",
			value: boolValue{&b.S3.PathStyle}},
	}
}

func (b *Backup) validate(c *Config) error {
	if err := b.Location().Check(); err != nil {
		return check(false, "backup.to: %v", err)
	}
	scheme, rest, remote := strings.Cut(b.To, "://")
	bucket, _, _ := strings.Cut(rest, "/")
	return errors.Join(
		check(!remote || scheme == "s3" && bucket != "" && !strings.ContainsAny(bucket, ":@"), "backup.to is neither a folder nor of the form s3://bucket/path"),
		check(remote || b.To == "" || !b.Location().Inside(c.Storage.Path), "backup.to is inside storage.path, so the backups would be lost with the data: use another folder"),
		check(b.Keep >= 0, "backup.keep is %d: use 1 or more, or 0 to keep all", b.Keep),
		b.S3.validate("backup"),
	)
}

// Warnings names the settings that have no effect without backup.to.
func (b Backup) Warnings() (all []string) {
	for _, s := range b.settings() {
		if b.To == "" && s.value.String() != s.Default {
			all = append(all, fmt.Sprintf("%s has no effect without backup.to: the server makes no backups", s.Name))
		}
	}
	return all
}

type scheduleValue struct{ p *backup.Schedule }

func (v scheduleValue) Set(s string) (err error) {
	*v.p, err = backup.ParseSchedule(s)
	return err
}
func (v scheduleValue) String() string { return v.p.String() }
func (v scheduleValue) Type() string   { return "interval, cron or none" }
