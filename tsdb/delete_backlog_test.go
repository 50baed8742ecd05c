package tsdb

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/varve-db/varve/internal/bubble"
)

// withFullBacklog runs test on a leader whose backlog is full behind a deletion. Its open epoch
// is due by age, and has room.
func withFullBacklog(t *testing.T, test func(t *testing.T, l *testLog, held uint64)) {
	bubble.Test(t, func(t *testing.T) {
		l, db, _, _ := replicated(t)
		l.replicas = l.replicas[:1]
		held := l.epoch
		db.Hold(held)
		mustAppend(t, db, 0, sharedBatch(0, 1, testNow.UnixMilli()))
		db.options.EpochBytesMax = db.epochs.open().Bytes() + 1
		db.options.EpochAgeMax = 0
		for range db.options.BacklogMax {
			mustFlush(t, db)
			mustAppend(t, db, 0, sharedBatch(0, 1, testNow.UnixMilli()))
		}
		defer time.AfterFunc(time.Minute, func() { db.Close() }).Stop() // ends a wait for ever with an error
		test(t, l, held)
	})
}

func TestFullBacklogKeepsTheLogGoing(t *testing.T) {
	withFullBacklog(t, func(t *testing.T, l *testLog, held uint64) {
		db := l.leader
		if err := db.Step(t.Context()); err != nil {
			t.Fatal(err)
		}
		mustAppend(t, db, 0, sharedBatch(0, 5000, testNow.UnixMilli())) // fills the open epoch
		_, refused := db.Append(t.Context(), 0, sharedBatch(5000, 1, testNow.UnixMilli()))
		for _, err := range []error{refused, db.Flush(t.Context())} {
			if !errors.Is(err, ErrBacklog) || !strings.Contains(err.Error(), "deletion") {
				t.Errorf("got %v, want a refusal that names the deletion", err)
			}
		}
		db.letGo(held)
		if err := db.Step(t.Context()); err != nil {
			t.Fatal(err)
		}
		mustAppend(t, db, 0, sharedBatch(5001, 1, testNow.UnixMilli()))
		if n := len(readAll(t, db, 0)); n != 5001 {
			t.Errorf("%d series, want 5001", n)
		}
	})
}

func TestEndOfADeletionFreesAWaitingTurn(t *testing.T) {
	withFullBacklog(t, func(t *testing.T, l *testLog, held uint64) {
		turned := make(chan error)
		go func() { turned <- l.Turn(t.Context(), l.epoch) }()
		synctest.Wait()
		_, err := l.leader.DeleteBefore(t.Context(), held, deletionOf(t, "i", "0"))
		if err := errors.Join(err, <-turned); err != nil {
			t.Fatal(err)
		}
		if len(readAll(t, l.leader, 0)) != 1 {
			t.Error("the deletion took later samples")
		}
	})
}
