package transfer

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
)

// withDisk returns a server whose previews tell of a disk. Disk gets the number of deletions so far.
func (n *node) withDisk(disk func(deletions int) diskSpace) *Target {
	deletions := 0
	return n.through(func(q *http.Request) (*http.Response, error) {
		if strings.HasSuffix(q.URL.Path, "delete_series") {
			deletions++
		}
		reply, err := http.DefaultTransport.RoundTrip(q)
		if err != nil || !strings.HasSuffix(q.URL.Path, "preview") {
			return reply, err
		}
		defer reply.Body.Close()
		var body struct{ Data map[string]any }
		if err := json.NewDecoder(reply.Body).Decode(&body); err != nil {
			return nil, err
		}
		body.Data["disk"] = disk(deletions)
		text, err := json.Marshal(body)
		reply.Body = io.NopCloser(bytes.NewReader(text))
		return reply, err
	})
}

// eachCorrection runs a test for a rename and a replacement of 72 hourly samples with exemplars.
func eachCorrection(t *testing.T, test func(t *testing.T, n *node, run correcting, want collected)) {
	history := func(env string, value int) (text string) {
		for hour := range int64(72) {
			text += fmt.Sprintf("m{env=%q} %d %d st@7 # {trace=\"a\"} 1 %[3]d\n", env, value, daysAgo(3).Unix()+3600*hour)
		}
		return text
	}
	t.Run("rename", func(t *testing.T) {
		test(t, nodeWithHistory(t, history("prd", 2)), renaming(t, `{env="prd"}`, prdToProd), nodeWithHistory(t, history("prod", 2)).withExemplars(t))
	})
	t.Run("replacement", func(t *testing.T) {
		fixed := history("prd", 1)
		test(t, nodeWithHistory(t, history("prd", 2)), replacing(t, Filter{}, fixed), nodeWithHistory(t, fixed).withExemplars(t))
	})
}

func TestACorrectionWritesOnlyWhatFitsAtATime(t *testing.T) {
	for _, fitting := range []uint64{10, 30} {
		eachCorrection(t, func(t *testing.T, n *node, run correcting, want collected) {
			disk := diskSpace{SpareBytes: 100 + int64(fitting)*writtenSampleBytes, PartitionBytes: 100}
			if err := run(n.withDisk(func(int) diskSpace { return disk })); err != nil {
				t.Fatal(err)
			}
			n.withExemplars(t).want(t, "corrected", want)
			turns, err := n.db.Deletions(0)
			if err != nil || len(turns) < 3 {
				t.Fatal(turns, err)
			}
			for _, turn := range turns {
				cutsADay := turn.Min != startOfDay(turn.Min)
				if turn.Samples > fitting || fitting > 24 && cutsADay {
					t.Errorf("with space for %d samples: %+v", fitting, turn)
				}
			}
		})
	}
}

func TestACorrectionMeetsASnapshotFromAfterItsPreview(t *testing.T) {
	eachCorrection(t, func(t *testing.T, n *node, run correcting, _ collected) {
		before := n.withExemplars(t)
		err := run(n.withDisk(func(int) diskSpace {
			return diskSpace{SpareBytes: 9000, SnapshotBytes: 9000 * int64(len(n.gaps.List("")))}
		}))
		if !errors.Is(err, ErrNoSpace) || len(n.gaps.List("")) > 0 {
			t.Errorf("%v, with the gaps %v", err, n.gaps.List(""))
		}
		n.withExemplars(t).want(t, "refused", before)
	})
}

func TestACorrectionStopsBetweenTurnsIfOthersFillTheDisk(t *testing.T) {
	eachCorrection(t, func(t *testing.T, n *node, run correcting, want collected) {
		err := run(n.withDisk(func(deletions int) diskSpace { return diskSpace{SpareBytes: 300 - 300*int64(deletions)} }))
		if !errors.Is(err, ErrNoSpace) || strings.Contains(err.Error(), "snapshot") || len(n.withExemplars(t)) != len(want) {
			t.Errorf("%v, with the samples %v", err, n.contents(t))
		}
		if err := run(n.target()); err != nil {
			t.Fatal(err)
		}
		n.withExemplars(t).want(t, "repeated", want)
	})
}
