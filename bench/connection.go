package bench

import (
	"context"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/internal/connect"
)

// connection sends the bodies of one source over one connection.
type connection struct {
	source   Source
	client   *fasthttp.HostClient
	request  fasthttp.Request
	reply    fasthttp.Response
	retries  int
	timeout  time.Duration
	overload bool // see IngestOptions

	broken bool // the receiver failed for good
	part   counts
	total  counts
}

// counts is what became of bodies.
type counts struct {
	latencies  latencies // of acknowledged requests
	acked      int       // samples
	stale      int       // of these
	failed     int       // samples
	refused    int       // of these
	plainBytes int64
	wireBytes  int64
	statuses   map[string]int // replies by status, or kind of failure
	firstError string
	firstTime  int64 // of the samples acknowledged
	lastTime   int64
}

const (
	retryPause    = 50 * time.Millisecond
	retryPauseMax = 2 * time.Second
	replyShown    = 200 // bytes of an error's text
)

func newConnection(s Source, o IngestOptions) (*connection, error) {
	target, err := url.Parse(o.URL)
	if err != nil || target.Host == "" {
		return nil, fmt.Errorf("parse URL %q: it needs the form http://host:port/path", o.URL)
	}
	c := &connection{source: s, retries: o.Retries, timeout: o.Timeout, overload: o.Overload}
	secure := target.Scheme == "https"
	c.client = &fasthttp.HostClient{
		Addr:                      fasthttp.AddMissingPort(target.Host, secure),
		IsTLS:                     secure,
		TLSConfig:                 o.TLS,
		MaxConns:                  1,
		MaxIdemponentCallAttempts: 1,
	}
	c.request.Header.SetMethod(fasthttp.MethodPost)
	c.request.SetRequestURI(o.URL)
	c.request.Header.SetUserAgent("varve-bench")
	for _, h := range append(o.Protocol.headers(), o.Headers...) {
		c.request.Header.Set(h.Name, h.Value)
	}
	return c, nil
}

// send sends body until it is acknowledged, refused, or given up.
func (c *connection) send(ctx context.Context, body Body) {
	c.part.plainBytes += int64(body.Plain)
	c.part.wireBytes += int64(len(body.Bytes))
	c.request.SetBodyRaw(body.Bytes)
	pause := retryPause
	for attempt := 0; ; attempt++ {
		start := time.Now()
		err := c.client.DoTimeout(&c.request, &c.reply, c.timeout)
		took := time.Since(start)
		status := c.reply.StatusCode()
		switch {
		case err != nil:
			c.part.count("no reply", err.Error())
		case status/100 == 3:
			to, _, _ := strings.Cut(string(c.reply.Header.Peek(fasthttp.HeaderLocation)), "?")
			c.part.count(strconv.Itoa(status), fmt.Sprintf("status %d: redirected to %.200q", status, to))
			c.giveUp(body)
			return
		case status/100 == 2 && connect.IsPage(string(c.reply.Header.ContentType()), c.reply.Body()):
			c.part.count("web page", connect.ErrForeign.Error())
			c.giveUp(body)
			return
		case status/100 == 2:
			c.part.count(strconv.Itoa(status), "")
			c.part.acknowledge(body, took)
			return
		default:
			c.part.count(strconv.Itoa(status), replyText(status, c.reply.Body()))
			if status/100 == 4 && status != fasthttp.StatusTooManyRequests {
				c.countRefusal(body, took)
				return
			}
			if c.overload && (status == fasthttp.StatusTooManyRequests || status == fasthttp.StatusServiceUnavailable) {
				attempt--
			}
		}
		if attempt == c.retries && c.retries > 0 || !sleepUntil(ctx, time.Now().Add(pause)) {
			c.giveUp(body)
			return
		}
		pause = min(2*pause, retryPauseMax)
	}
}

// giveUp accounts for a body that no further attempt would deliver.
func (c *connection) giveUp(body Body) {
	c.part.failed += body.Samples
	c.broken = true
}

// countRefusal accounts for a body of which the reply refuses all or a part.
func (c *connection) countRefusal(body Body, took time.Duration) {
	refused := body.Samples
	if named := RefusedSamples(string(c.reply.Body())); c.overload && named > 0 && named < refused {
		refused = named
		body.Samples -= named
		c.part.acknowledge(body, took)
	}
	c.part.failed += refused
	c.part.refused += refused
}

// RefusedSamples returns how many samples a reply of Varve refuses, or 0 if it does not say.
func RefusedSamples(reply string) (total int) {
	for _, rest := range strings.Split(reply, "refused ")[1:] {
		number, _, _ := strings.Cut(rest, " sample")
		if n, err := strconv.Atoi(number); err == nil {
			total += n
		}
	}
	return total
}

func replyText(status int, body []byte) string {
	text := strings.TrimSpace(string(body[:min(len(body), replyShown)]))
	if connect.IsPage("", body) {
		text = connect.DescribeError(status, body)
	}
	return fmt.Sprintf("status %d: %s", status, text)
}

func (c *counts) count(status, problem string) {
	if c.statuses == nil {
		c.statuses = map[string]int{}
	}
	c.statuses[status]++
	if c.firstError == "" {
		c.firstError = problem
	}
}

func (c *counts) acknowledge(body Body, took time.Duration) {
	c.latencies.add(took)
	c.acked += body.Samples
	c.stale += body.Stale
	c.seen(body.Time, body.Time)
}

func (c *counts) seen(first, last int64) {
	if c.firstTime == 0 || first < c.firstTime {
		c.firstTime = first
	}
	c.lastTime = max(c.lastTime, last)
}

func (c *counts) add(other *counts) {
	c.latencies.merge(&other.latencies)
	c.acked += other.acked
	c.stale += other.stale
	c.failed += other.failed
	c.refused += other.refused
	c.plainBytes += other.plainBytes
	c.wireBytes += other.wireBytes
	for status, n := range other.statuses {
		if c.statuses == nil {
			c.statuses = map[string]int{}
		}
		c.statuses[status] += n
	}
	if c.firstError == "" {
		c.firstError = other.firstError
	}
	if other.firstTime != 0 {
		c.seen(other.firstTime, other.lastTime)
	}
}
