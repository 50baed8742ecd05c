package transfer

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/klauspost/compress/snappy"
	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/ingest/remotewrite"
	"github.com/varve-db/varve/internal/connect"
	"github.com/varve-db/varve/series"
)

// Target is the server that samples are sent to.
type Target struct {
	URL  string // base, such as http://127.0.0.1:7480
	HTTP *http.Client
	// Retries is how often a request is repeated that the server cannot take now,
	// or does not answer; default 10. The pause doubles from half a second to 30.
	// A request for whose series the server makes room uses up none.
	Retries int
	// OfRules has the server store the samples like results of rules, without its write_relabel_configs.
	OfRules bool
	// RefusesDuplicates has the server refuse the samples that lose to a stored value. It has no effect with OfRules.
	RefusesDuplicates bool
	// Sleep pauses; default: it waits for as long.
	Sleep func(ctx context.Context, d time.Duration) error
}

func requestOf(b *series.Batch) request {
	q := request{body: remotewrite.AppendV2(nil, b), samples: len(b.Timestamps), histograms: len(b.Histograms), exemplars: len(b.Exemplars)}
	q.body = snappy.Encode(nil, q.body)
	for i, r := range b.Rows {
		n := r.Samples.End - r.Samples.Start + r.Histograms.End - r.Histograms.Start + r.Exemplars.End - r.Exemplars.Start
		q.series = append(q.series, requestRow{xxh3.Hash(b.Labels(i)), int(n)})
		if n > 0 {
			q.labels = append(q.labels, bytes.Clone(b.Labels(i)))
		}
	}
	return q
}

// sleep waits for d, or until ctx ends.
func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (t *Target) pause(ctx context.Context, d time.Duration) error {
	if t.Sleep != nil {
		return t.Sleep(ctx, d)
	}
	return sleep(ctx, d)
}

// write sends a request until it is answered for good, and counts the answer.
func (t *Target) write(ctx context.Context, q request, c *counts) error {
	a, err := t.persist(ctx, q.body, c)
	if err != nil {
		return err
	}
	written, confirmed := a.written()
	c.keepReplicaLabel(a.header.Get(remotewrite.HeaderReplicaLabel))
	switch {
	case a.status == http.StatusAccepted:
		return fmt.Errorf("write to %s: status 202: the server mistakes the samples for those of an HA pair's standby, and does not store them: "+
			"let the header %s through, or drop the replica label with --drop-label", t.URL, remotewrite.HeaderImport)
	case a.status/100 == 2 && !confirmed:
		return fmt.Errorf("write to %s: the server does not say what it wrote: does it speak remote write 2.0?", t.URL)
	case a.status/100 == 2, a.status == http.StatusBadRequest && confirmed:
		c.wrote(q, written, a)
		c.loseMerged(q, a.header.Get(remotewrite.HeaderForcedLabels))
		return nil
	}
	return fmt.Errorf("write to %s: status %d: %s", t.URL, a.status, a.text)
}

// answered is a server's answer.
type answered struct {
	status int
	header http.Header
	text   string // the first bytes of the body
}

// The headers that confirm what was written.
var writtenHeaders = [3]string{
	"X-Prometheus-Remote-Write-Samples-Written", "X-Prometheus-Remote-Write-Histograms-Written", "X-Prometheus-Remote-Write-Exemplars-Written",
}

// written reads how many samples, histograms and exemplars were written.
func (a answered) written() (n [3]int, ok bool) {
	for i, name := range writtenHeaders {
		v, err := strconv.Atoi(a.header.Get(name))
		if err != nil {
			return n, false
		}
		n[i] = v
	}
	return n, true
}

const (
	firstPause = 500 * time.Millisecond
	// noRoom is a part of tsdb.ErrNoRoom.
	noRoom = "the series fill their share"
)

// persist sends a body, again and again while the server cannot take it.
func (t *Target) persist(ctx context.Context, body []byte, c *counts) (answered, error) {
	retries, pause := t.Retries, firstPause
	if retries == 0 {
		retries = 10
	}
	for {
		a, err := t.once(ctx, body)
		again := err != nil || a.status == http.StatusTooManyRequests || a.status/100 == 5
		if !again {
			c.request(len(body))
			return a, nil
		}
		if ctx.Err() != nil {
			return a, context.Cause(ctx)
		}
		if err == nil {
			err = fmt.Errorf("status %d: %s", a.status, a.text)
		}
		if a.status == http.StatusServiceUnavailable && strings.Contains(a.text, noRoom) {
			pause = firstPause // The server has waited already.
		} else {
			retries--
		}
		if retries < 0 || errors.Is(err, connect.ErrForeign) {
			return a, fmt.Errorf("send to %s: %w", t.URL, err)
		}
		c.retry()
		d := pause
		if s, err := strconv.Atoi(a.header.Get("Retry-After")); err == nil && s > 0 {
			d = max(d, time.Duration(min(s, 60))*time.Second)
		}
		if err := t.pause(ctx, d); err != nil {
			return a, err
		}
		pause = min(2*pause, 30*time.Second)
	}
}

func (t *Target) once(ctx context.Context, body []byte) (a answered, err error) {
	q, err := http.NewRequestWithContext(ctx, http.MethodPost, strings.TrimSuffix(t.URL, "/")+"/api/v1/write", bytes.NewReader(body))
	if err != nil {
		return a, err
	}
	q.Header.Set("Content-Type", "application/x-protobuf;proto=io.prometheus.write.v2.Request")
	switch {
	case t.OfRules:
		q.Header.Set(remotewrite.HeaderImport, "rules")
	case t.RefusesDuplicates:
		q.Header.Set(remotewrite.HeaderImport, remotewrite.ImportChecked)
	default:
		q.Header.Set(remotewrite.HeaderImport, "true")
	}
	q.Header.Set("Content-Encoding", "snappy")
	q.Header.Set("X-Prometheus-Remote-Write-Version", "2.0.0")
	reply, err := t.HTTP.Do(q)
	if err != nil {
		return a, err
	}
	defer reply.Body.Close()
	const shown = 4 << 10
	text, err := io.ReadAll(io.LimitReader(reply.Body, shown))
	if err != nil {
		return a, err
	}
	return answered{reply.StatusCode, reply.Header, strings.TrimSpace(string(text))}, nil
}

// refusal matches a reason and its example in the server's text.
var refusal = regexp.MustCompile(`refused [^()]* \(([a-z0-9_]+)\): ([^;]*)`)

// refusals returns what the server has refused. A header has the counts, and the text has examples.
func (a answered) refusals() (all []Loss) {
	examples := map[string]string{}
	for _, m := range refusal.FindAllStringSubmatch(a.text, -1) {
		examples[m[1]] = m[2]
	}
	counts, _ := url.ParseQuery(a.header.Get(remotewrite.HeaderRefused)) // losses tells of what is left.
	for _, reason := range slices.Sorted(maps.Keys(counts)) {
		n, _ := strconv.Atoi(counts.Get(reason)) // losses tells of what is left.
		all = append(all, Loss{Reason: reason, N: n, Example: cmp.Or(examples[reason], a.text)})
	}
	return all
}

// losses says why something was refused; what the answer does not account for of missing is told with its text as a whole.
func (a answered) losses(missing int) (all []Loss) {
	for _, l := range a.refusals() {
		l.N = min(l.N, missing)
		missing -= l.N
		if l.N > 0 {
			all = append(all, l)
		}
	}
	if missing > 0 {
		all = append(all, Loss{Reason: "refused", N: missing, Example: a.text})
	}
	return all
}
