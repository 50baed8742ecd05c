package backup

import (
	"os"
	"testing"
)

func TestASlipInThePlaceMakesNoFolder(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, where := range []string{"s3:/bucket/v", "s3:bucket", "S3://bucket", "s3//bucket", "gs://bucket", "~/backups"} {
		if _, _, err := (Location{Where: where}).Open(true); err == nil {
			t.Errorf("%s is opened", where)
		}
	}
	if made, err := os.ReadDir("."); err != nil || len(made) > 0 {
		t.Errorf("%v, %v", made, err)
	}
	for _, where := range []string{"s3://bucket/v", "./s3:/bucket", "s3/backups", "C:/backups", "day:1", "/mnt/~a"} {
		if err := (Location{Where: where}).Check(); err != nil {
			t.Errorf("%s: %v", where, err)
		}
	}
}
