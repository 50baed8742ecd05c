package config

import (
	"strings"
	"testing"
)

func TestWrongBackupSettingsAreRefused(t *testing.T) {
	for flags, want := range map[string]string{
		"--backup.to=gs://bucket":                    "s3://bucket/path",
		"--backup.to=s3:/bucket/v":                   "s3://bucket/path",
		"--backup.to=~/backups":                      "only a shell expands",
		"--backup.to=s3://":                          "s3://bucket/path",
		"--backup.to=data/backups":                   "is inside storage.path",
		"--backup.schedule=daily":                    "is no schedule",
		"--backup.keep=-1":                           "backup.keep",
		"--backup.s3.endpoint=https://minio.example": "more than a host",
	} {
		if _, err := Load(Sources{Args: strings.Fields(flags)}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", flags, err, want)
		}
	}
	if _, err := Load(Sources{Args: []string{"--backup.to=data-backups", "--backup.schedule=30 2 * * *"}}); err != nil {
		t.Error(err)
	}
}

func TestBackupSettingsWithoutAPlaceGetAWarning(t *testing.T) {
	for flags, want := range map[string]int{"": 0, "--backup.schedule=6h --backup.keep=3": 2, "--backup.keep=3 --backup.to=s3://b": 0} {
		c, err := Load(Sources{Args: strings.Fields(flags)})
		if got := c.Backup.Warnings(); err != nil || len(got) != want {
			t.Errorf("%s: %q, %v", flags, got, err)
		}
	}
}

func TestAdviceOnSyncInAClusterCanBeFollowed(t *testing.T) {
	_, err := Load(Sources{Args: []string{"--cluster.join=a,b,c", "--storage.sync=interval:100ms"}})
	if err == nil {
		t.Fatal("a cluster takes an interval")
	}
	_, advice, _ := strings.Cut(err.Error(), ", use ")
	if _, err := Load(Sources{Args: []string{"--cluster.join=a,b,c", "--storage.sync=" + advice}}); err != nil {
		t.Error(err)
	}
}
