package overview

import (
	"strings"
	"testing"
)

func TestDueDaysAreNoReasonToLowerTheRetention(t *testing.T) {
	full := Disk{Free: 100, Reserve: 700, Droppable: 5000, Due: 4000, Archives: true}.full()
	tight := Disk{Free: 900, Reserve: 700, Droppable: 5000, Due: 4000, RetentionHelps: true}.withUploads()
	filling := Disk{Free: 2000, Reserve: 700, Droppable: 5000, Due: 4000}.heed(4000).withUploads()
	for _, d := range []Disk{full, tight, filling} {
		if d.RetentionHelps || strings.Contains(d.Text, "archive.after") || !strings.Contains(d.Text, "varve archive list") {
			t.Errorf("%+v", d)
		}
	}
}

func TestAPacedImportRaisesNoAlarmWhileUploadsCanFreeTheDisk(t *testing.T) {
	for due, want := range map[int64]string{4000: "unknown", 0: "fills"} {
		if d := (Disk{Free: 900, Reserve: 700, Due: due, Paced: true}).heed(4000).withUploads(); d.Outlook != want {
			t.Errorf("%+v, want %s", d, want)
		}
	}
}
