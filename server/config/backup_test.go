package config

import (
	"strings"
	"testing"
)

func TestWrongBackupSettingsAreRefused(t *testing.T) {
	for flags, want := range map[string]string{
		"--backup.to=gs://bucket":                    "s3://bucket/path",
		"--backup.to=s3://":                          "s3://bucket/path",
		"--backup.to=data/backups":                   "lies in storage.path",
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
