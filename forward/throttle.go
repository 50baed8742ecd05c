package forward

import (
	"context"
	"sync"
	"time"

	"github.com/varve-db/varve/internal/sleep"
)

const (
	// spacingMax bounds the time between two requests, unless Retry-After asks for more.
	spacingMax = 30 * time.Second
	// Without retry_on_http_429 a sender waits for a rate limit while its queue shrinks within each patience, and fewer
	// than agedMax requests in a row are too old. Otherwise it drops what the limit refuses, until it has refused nothing for calmFor.
	patience = 2 * time.Minute
	agedMax  = 2
	calmFor  = 5 * time.Minute
	// A request waits at least for this share of the spacing, because a receiver may count requests.
	shareMin = 1.0 / 8
)

// throttle spaces the requests of all lanes after a response of 429. The spacing grows with each such response, and shrinks
// with each other one. Times are Unix milliseconds.
type throttle struct {
	turn chan struct{} // held by the lane that sends next

	mu      sync.Mutex
	spacing time.Duration // before a full request; 0: no request waits
	last    int64         // when the last request began
	paused  int64         // until when Retry-After lasts
	raised  int64         // when spacing last grew
	stuck   int64         // since when the limit refuses all requests; 0: it did not refuse the last one
	aged    int           // how many requests in a row were too old
	slowed  bool          // The round has met the limit.
	// checked is when the queue had the size queued; 0: the sender does not wait for a limit.
	checked int64
	queued  uint64
	// dropping is when the sender last dropped a request because waiting does not help.
	dropping int64
}

// postPaced sends a request once, in its turn. A response of 429 gets the verdict again or refused.
func (s *sender) postPaced(ctx context.Context, items []item, body []byte, digest string, attempt int) outcome {
	t := &s.client.throttle
	queue := &s.config.QueueConfig
	share := min(max(float64(len(items))/float64(queue.MaxSamplesPerSend), shareMin), 1)
	if !t.wait(ctx, share, s.steady) {
		return outcome{verdict: again, err: context.Cause(ctx)}
	}
	began := s.steady()
	start := time.Now()
	o := s.post(ctx, items, body, digest, attempt)
	s.state.counts.seconds.Observe(time.Since(start).Seconds())
	if o.verdict != limited {
		t.ease(&o, share, items[0].order == inOrder)
		return o
	}
	now := s.steady()
	o.verdict = refused
	if queue.RetryOnRateLimit {
		o.verdict = again
		t.slow(began, now, o.wait, time.Duration(queue.MinBackoff), time.Duration(queue.MaxBackoff))
	} else if samplesOf(o.written) == 0 && t.waits(now) && s.client.budget.borrow() {
		o.verdict = again
		o.wait = min(o.wait, patience)
		t.slow(began, now, o.wait, max(time.Duration(queue.MinBackoff), o.wait/4), spacingMax)
	}
	return o
}

// wait returns false if ctx ends before the turn of a request, which has a share of the size of a full one.
func (t *throttle) wait(ctx context.Context, share float64, now func() int64) bool {
	t.mu.Lock()
	spaced := t.spacing > 0
	t.mu.Unlock()
	if !spaced {
		return true
	}
	if !sleep.Lock(ctx, t.turn) {
		return false
	}
	defer func() { <-t.turn }()
	for pause := t.begin(share, now()); pause > 0; pause = t.begin(share, now()) {
		if !sleep.For(ctx, pause) {
			return false
		}
	}
	return true
}

// begin returns how long a request has yet to wait, or 0 and notes its start.
func (t *throttle) begin(share float64, now int64) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	due := max(t.paused, t.last+int64(share*float64(t.spacing.Milliseconds())))
	if due > now {
		return time.Duration(due-now) * time.Millisecond
	}
	t.last = now
	return 0
}

// ease follows any other outcome than 429.
func (t *throttle) ease(o *outcome, share float64, ordered bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stuck = 0
	switch {
	case o.repeats(): // A queue that grows by a failure says nothing about the limit.
		t.checked = 0
		return
	case !ordered:
	case o.aged:
		t.aged++
	default:
		t.aged = 0
	}
	t.spacing -= time.Duration(share * float64(t.spacing) / 16)
	if t.spacing < time.Millisecond {
		t.spacing = 0
	}
}

// slow widens the spacing, once for all requests that were under way together.
func (t *throttle) slow(began, now int64, wait, least, most time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if began >= t.raised {
		t.raised = now
		if t.stuck == 0 {
			t.spacing += t.spacing / 4
		} else {
			t.spacing *= 2
		}
	}
	t.spacing = max(min(max(t.spacing, least), most), time.Millisecond)
	t.paused = max(t.paused, now+wait.Milliseconds())
	t.slowed = true
	if t.stuck == 0 {
		t.stuck = now
	}
}

// waits decides whether a refused request is repeated, although Prometheus would drop it.
func (t *throttle) waits(now int64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.dropping != 0 && now-t.dropping < calmFor.Milliseconds() || t.stuck != 0 && now-t.stuck >= patience.Milliseconds() ||
		t.aged >= agedMax {
		t.giveUpLocked(now)
		return false
	}
	return true
}

func (t *throttle) giveUpLocked(now int64) {
	t.dropping = now
	t.spacing = 0
	t.paused = 0
	t.stuck = 0
	t.checked = 0
}

// endRound reports whether the round has met the limit. Queued is the size of the queue behind it, or 0 if it has caught up.
// A patient sender never gives up.
func (t *throttle) endRound(now int64, queued uint64, patient bool) (slowed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	slowed = t.slowed
	t.slowed = false
	switch due := now-t.checked >= patience.Milliseconds(); {
	case queued == 0 || patient:
		t.checked = 0
	case t.aged >= agedMax && t.spacing > 0:
		t.giveUpLocked(now)
	case !slowed:
	case t.checked != 0 && due && queued > t.queued:
		t.giveUpLocked(now)
	case due:
		t.checked = now
		t.queued = queued
	}
	return slowed
}
