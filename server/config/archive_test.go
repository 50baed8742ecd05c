package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestSettingsOfTheArchive(t *testing.T) {
	for flag, want := range map[string]string{
		"--archive.after=never":            "<nil>",
		"--archive.to=s3://metrics":        "<nil>",
		"--archive.s3.sse=aws:kms":         "<nil>",
		"--archive.s3.sse=true":            "use AES256",
		"--archive.after=47h":              "at least two partitions",
		"--archive.after=soon":             "or never",
		"--archive.to=/mnt/archive":        "<nil>",
		"--archive.to=/mnt/data/old":       "inside storage.path",
		"--archive.to=/mnt/backups":        "inside backup.to",
		"--archive.to=gs://metrics":        "s3://bucket/path",
		"--archive.to=s3:/metrics":         "s3://bucket/path",
		"--archive.to=~/archive":           "only a shell",
		"--archive.to=s3://a:secret@b":     "s3://bucket/path",
		"--archive.to=s3://metrics/../b":   "s3://bucket/path",
		"--archive.to=s3://":               "archive.to: ",
		"--archive.cache-bytes=10":         "at least 16MiB",
		"--archive.s3.endpoint=http://s3/": "archive.s3.insecure",
		"--retention.size=1GiB":            ErrArchiveAndSize.Error(),
		"--region.name=eu":                 ErrArchiveAndRegions.Error(),
	} {
		_, err := Load(Sources{Args: []string{"--archive.to=s3://metrics/varve", "--storage.path=/mnt/data", "--backup.to=/mnt/backups", flag}})
		if got := fmt.Sprint(err); !strings.Contains(got, want) || strings.Contains(got, "secret") {
			t.Errorf("%s: %v", flag, err)
		}
	}
	if c, err := Load(Sources{Args: []string{"--archive.after=10d"}}); err != nil || len(c.Archive.Warnings()) != 1 {
		t.Errorf("without archive.to: %v, %v", c.Archive.Warnings(), err)
	}
}
