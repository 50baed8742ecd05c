package keys

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/varve-db/varve/internal/sleep"
)

// triesMax is how often a request is sent that the server asks to repeat later.
const triesMax = 12

// retry repeats a request that is safe to repeat, while the server is busy or elects a leader.
func (c *Client) retry(ctx context.Context, send func() error) error {
	for try := 1; ; try++ {
		err := send()
		refusal, ok := errors.AsType[*Refusal](err)
		if !ok || !refusal.passes() || try == triesMax {
			return err
		}
		if try == 1 && c.Waiting != nil {
			c.Waiting(err)
		}
		if !sleep.For(ctx, time.Duration(min(max(refusal.RetryAfter, 1), 30))*time.Second) {
			return ctx.Err()
		}
	}
}

// passes reports whether the same request may succeed later.
func (r *Refusal) passes() bool {
	return r.Status == http.StatusTooManyRequests || r.Status == http.StatusServiceUnavailable
}
