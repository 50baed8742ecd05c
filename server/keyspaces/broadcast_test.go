package keyspaces

import "testing"

func TestAFullQueueSaysThatItHasDroppedMessages(t *testing.T) {
	q := &queue{filled: make(chan struct{}, 1)}
	batch := make([]byte, callBytes)
	take := func(wantFlag byte, wantBytes, wantSignals int) {
		t.Helper()
		<-q.filled
		body := q.take(make([]byte, publishHead-1))
		if body[publishHead-1] != wantFlag || len(body) != publishHead+wantBytes || len(q.filled) != wantSignals {
			t.Fatalf("flag %d, %d bytes, %d signals", body[publishHead-1], len(body), len(q.filled))
		}
	}
	q.push(batch)
	q.push(batch[:1])
	take(0, callBytes, 1)
	take(0, 1, 0)
	for !q.push(batch) {
		if q.bytes > queueBytesMax+batchOverhead {
			t.Fatalf("%d bytes wait", q.bytes)
		}
	}
	q.push(batch[:2])
	take(1, callBytes, 1)
	take(0, 2, 0)
}
