package log

import (
	"reflect"
	"testing"
	"time"
)

// IsReport reports whether a frame is of the kind that older versions do not send.
func IsReport(frame []byte) bool { return frame[0] == frameStanding }

func FuzzReport(f *testing.F) {
	whole := report{handicap: abstaining, sync: time.Millisecond, committed: 1 << 40, heard: []uint64{1, 1 << 63}, unreached: []uint64{7}}
	body := whole.encode(1)[frameHeadBytes:]
	if got, err := decodeReport(append(body, "of a later version"...)); err != nil || !reflect.DeepEqual(got, whole) {
		f.Fatalf("decoded %+v, %v", got, err)
	}
	for n := range len(body) + 1 {
		f.Add(body[:n])
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		r, err := decodeReport(body)
		if err != nil {
			return
		}
		if again, err := decodeReport(r.encode(1)[frameHeadBytes:]); err != nil || !reflect.DeepEqual(again, r) {
			t.Fatalf("%+v comes back as %+v, %v", r, again, err)
		}
	})
}
