package quorum

import (
	"context"
	"testing"
	"time"

	"github.com/varve-db/varve/keys/antientropy"
	"github.com/varve-db/varve/keys/crdt"
)

// The answers of keys/antientropy begin with 0, 1 or 2.
func TestTheBytesOfACallAndOfItsReplyWithALoss(t *testing.T) {
	withIdle(t, nil, func(s idle) {
		ctx := context.Background()
		e := envelope{"n2", "n1", "s/a", antientropy.RoutePage, 7}
		if r := e.seal(methodSync, []byte("body")); string(r.Body) != "\x02n2\x02n1\x03s/a\x04page\x07body" {
			s.t.Errorf("the request is %+v", r)
		}
		_, err := s.editLoss(ctx, e.stored, func(_ *crdt.Tx, l *loss) { l.raise(time.Unix(1, 0)) })
		s.must(err)
		const loss = "\xff\x2e" + `{"Stored":"s/a","Lost":"1970-01-01T00:00:01Z"}`
		for _, answer := range []string{"\x00\xffrows", "\x01", "\x02"} {
			if got := s.attachLoss(e, []byte(answer)); string(got) != loss+answer {
				s.t.Errorf("the caller gets %q", got)
			}
			for _, before := range []string{"", loss} {
				if got, err := s.detachLoss(ctx, "n2", []byte(before+answer)); string(got) != answer {
					s.t.Errorf("%q reads as %q: %v", before+answer, got, err)
				}
			}
		}
	})
}
