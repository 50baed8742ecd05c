package config

import (
	"testing"
	"time"

	"github.com/varve-db/varve/backup"
)

func TestObjectsOutlastTheBackupsThatALeaderCannotRead(t *testing.T) {
	const week = 7 * 24 * time.Hour
	for _, want := range []struct {
		inCluster    bool
		to, schedule string
		kept         time.Duration
	}{
		{false, "backups", "1d", time.Hour},
		{true, "", "1d", time.Hour},
		{true, "s3://backups", "1d", time.Hour},
		{true, "backups", "1d", week + time.Hour},
		{true, "backups", "none", keepObjectsMax},
	} {
		schedule, err := backup.ParseSchedule(want.schedule)
		c := Defaults()
		c.Backup.To = want.to
		c.Backup.Schedule = schedule
		if got := c.KeepObjects(want.inCluster, time.Unix(1e9, 0)); got != want.kept || err != nil {
			t.Errorf("%+v: got %s, %v", want, got, err)
		}
	}
}
