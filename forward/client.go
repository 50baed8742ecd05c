package forward

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"time"

	commonconfig "github.com/prometheus/common/config"
	"github.com/prometheus/prometheus/storage/remote/azuread"
	"github.com/prometheus/prometheus/storage/remote/googleiam"
	"github.com/prometheus/sigv4"

	"github.com/varve-db/varve/series"
)

const (
	// A response is searched up to responseBytesMax, and quoted up to quotedBytesMax.
	responseBytesMax = 8 << 10
	quotedBytesMax   = 200
	// retryAfterMax bounds what Retry-After may ask for.
	retryAfterMax = 10 * time.Minute
	// encodersMax bounds the cores that one destination keeps busy.
	encodersMax = 4
)

// verdict is what a response means for its request.
type verdict int

const (
	taken      verdict = iota
	again              // Nothing of it was stored, and it is sent again.
	unsure             // It may have been stored, and is sent again.
	limited            // The receiver has a limit on the rate.
	standby            // The receiver may have elected another replica of the sender's HA pair.
	disordered         // It has a sample that is out of order, duplicate or too old.
	tooLarge
	refused
)

// outcome is a response, or the lack of one.
type outcome struct {
	verdict verdict
	err     error
	wait    time.Duration // by Retry-After
	status  int
	// written is what a receiver of remote write 2.0 says that it has stored, if confirmed is set.
	written   [kinds]uint64
	confirmed bool
	// keeps says that the receiver is of a kind that stores the valid samples of a refused request.
	keeps bool
	// A request is disordered because it is aged, or overtaken by newer samples, or else has other values than the stored ones.
	aged, overtaken bool
}

// repeats reports whether the request is sent again.
func (o *outcome) repeats() bool { return o.verdict == again || o.verdict == unsure }

// These match how Prometheus, Mimir, Cortex, Thanos and Varve refuse a sample for its time.
var (
	agedText      = regexp.MustCompile(`(?i)out.of.bounds|too.old|too.far`)
	overtakenText = regexp.MustCompile(`(?i)out.of.order`)
	duplicateText = regexp.MustCompile(`(?i)duplicate.(sample|timestamp)`)
)

// seriesText matches a series that a refusal quotes. Its name may be prometheus_tsdb_too_old_samples_total.
var seriesText = regexp.MustCompile(`\S*\{[^}\n]*`)

// keepsText matches the refusals of Mimir, Cortex and Varve, which store the rest of the request. So does Thanos, which responds 409.
var keepsText = regexp.MustCompile(`err-mimir-|timestamp (is )?too old|series=\{|^refused \d`)

// notTLS matches how Go, nginx and Apache refuse plain HTTP at a port of TLS, with the status 400.
var notTLS = regexp.MustCompile(`HTTP request (to an|was sent to) HTTPS|plain HTTP to an SSL`)

var writtenHeaders = [kinds]string{
	"X-Prometheus-Remote-Write-Samples-Written", "X-Prometheus-Remote-Write-Histograms-Written",
	"X-Prometheus-Remote-Write-Exemplars-Written",
}

// client posts requests to one destination. Its methods may be called together.
type client struct {
	Destination
	options  *Options
	http     *http.Client
	base     http.RoundTripper // below the logins of clouds
	encoders chan *encoder
	budget   budget
	throttle throttle
	// described is when the sender last looked at the metadata.
	described int64
}

func newClient(d Destination, o *Options) (*client, error) {
	c := &client{Destination: d, options: o, described: o.Now().UnixMilli()}
	c.budget.width = 1
	c.throttle.turn = make(chan struct{}, 1)
	c.encoders = make(chan *encoder, min(runtime.GOMAXPROCS(0), encodersMax))
	for range cap(c.encoders) {
		c.encoders <- new(encoder)
	}
	if d.peer() != "" {
		return c, nil
	}
	h, err := commonconfig.NewClientFromConfig(d.config.HTTPClientConfig, "remote_write", o.HTTP...)
	if err != nil {
		return nil, err
	}
	c.http = h
	c.base = h.Transport
	switch {
	case d.config.SigV4Config != nil:
		h.Transport, err = sigv4.NewSigV4RoundTripper(d.config.SigV4Config, c.base)
	case d.config.AzureADConfig != nil:
		h.Transport, err = azuread.NewAzureADRoundTripper(d.config.AzureADConfig, c.base)
	case d.config.GoogleIAMConfig != nil:
		h.Transport, err = googleiam.NewRoundTripper(d.config.GoogleIAMConfig, c.base)
	}
	if err != nil {
		return nil, err
	}
	return c, nil
}

func (c *client) close() {
	if c != nil && c.base != nil {
		(&http.Client{Transport: c.base}).CloseIdleConnections()
	}
}

// post sends a compressed request once.
func (c *client) post(ctx context.Context, tenant series.TenantID, body []byte, attempt int) outcome {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(c.config.RemoteTimeout))
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, c.url().String(), bytes.NewReader(body))
	if err != nil {
		return outcome{verdict: again, err: err}
	}
	c.setHeaders(request.Header, tenant, attempt)
	response, err := c.http.Do(request)
	var failure *url.Error
	if errors.As(err, &failure) {
		failure.URL = withoutSecrets(c.url()).String()
	}
	if errors.Is(err, context.DeadlineExceeded) {
		err = fmt.Errorf("%s did not respond within remote_timeout (%s)", withoutSecrets(c.url()), c.config.RemoteTimeout)
	}
	if failed := new(net.OpError); errors.As(err, &failed) && failed.Op == "dial" {
		return outcome{verdict: again, err: err}
	}
	if err != nil {
		return outcome{verdict: unsure, err: err}
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(io.LimitReader(response.Body, responseBytesMax)) // The status has decided.
	return c.judge(response, text)
}

func (c *client) setHeaders(h http.Header, tenant series.TenantID, attempt int) {
	for name, value := range c.config.Headers {
		h.Set(name, value)
	}
	if tenant != series.DefaultTenant {
		h.Set("X-Scope-OrgID", c.options.TenantName(tenant))
	}
	h.Set("Content-Encoding", "snappy")
	h.Set("Content-Type", "application/x-protobuf")
	h.Set("X-Prometheus-Remote-Write-Version", "0.1.0")
	if c.second() {
		h.Set("Content-Type", "application/x-protobuf;proto=io.prometheus.write.v2.Request")
		h.Set("X-Prometheus-Remote-Write-Version", "2.0.0")
	}
	h.Set("User-Agent", c.options.UserAgent)
	h.Set(HeaderForwardedBy, c.options.ID())
	if attempt > 0 {
		h.Set("Retry-Attempt", strconv.Itoa(attempt))
	}
}

// judge retries what a wrong address, a wrong protocol or an expired login causes: no sample is at fault.
func (c *client) judge(response *http.Response, text []byte) (o outcome) {
	o.status = response.StatusCode
	for k, name := range writtenHeaders {
		if value := response.Header.Get(name); value != "" && c.second() {
			o.written[k], _ = strconv.ParseUint(value, 10, 64)
			o.confirmed = true
		}
	}
	code := response.StatusCode
	switch {
	case response.Request != nil && response.Request.Method != http.MethodPost:
		to := withoutSecrets(response.Request.URL)
		return outcome{verdict: again, err: fmt.Errorf("the url redirects to %s, which drops the samples", to)}
	case code/100 == 2 && !o.confirmed && strings.HasPrefix(http.DetectContentType(text), "text/html"):
		return outcome{verdict: again, err: fmt.Errorf("the url responds %s with an HTML page, so it is no receiver", response.Status)}
	case code/100 == 2 && c.second() && !o.confirmed && code != http.StatusAccepted: // A receiver that stores later has no counts yet.
		return outcome{verdict: again, err: errors.New("the receiver did not confirm remote write 2.0: remove protobuf_message")}
	case code/100 == 2:
		return o
	}
	quoted := strings.Join(strings.Fields(strings.ToValidUTF8(string(text[:min(len(text), quotedBytesMax)]), "")), " ")
	o.err = errors.New(strings.TrimSuffix(fmt.Sprintf("the receiver responded %s: %s", response.Status, quoted), ": "))
	o.wait = retryAfter(response.Header.Get("Retry-After"), c.options.Now())
	switch code {
	case http.StatusUnauthorized, http.StatusForbidden, http.StatusProxyAuthRequired:
		o.verdict = again
		o.err = fmt.Errorf("the login was refused: %w", o.err)
	case http.StatusNotFound, http.StatusMethodNotAllowed, http.StatusUnsupportedMediaType, http.StatusRequestTimeout:
		o.verdict = again
	case http.StatusServiceUnavailable: // If it has stored them all the same, a refusal of the next try leaves a needless gap.
		o.verdict = again
	case http.StatusTooManyRequests:
		o.verdict = limited
	case http.StatusRequestEntityTooLarge:
		o.verdict = tooLarge
	default:
		if o.verdict = refused; code/100 != 4 {
			o.verdict = unsure
		} else if notTLS.Match(text) {
			o.verdict = again
			o.err = fmt.Errorf("the url has to begin with https://: %w", o.err)
		} else {
			o.readRefusal(text)
		}
	}
	return o
}

// readRefusal notes what the status and the text of a refusal tell.
func (o *outcome) readRefusal(text []byte) {
	conflict := o.status == http.StatusConflict
	o.keeps = conflict || keepsText.Match(text) || o.written != [kinds]uint64{}
	text = seriesText.ReplaceAll(text, nil)
	duplicate := duplicateText.Match(text)
	o.aged = agedText.Match(text)
	o.overtaken = !o.aged && !duplicate && (conflict || overtakenText.Match(text))
	if o.aged || o.overtaken || duplicate {
		o.verdict = disordered
	}
}

func retryAfter(header string, now time.Time) time.Duration {
	if seconds, err := strconv.ParseUint(header, 10, 32); err == nil {
		return min(time.Duration(seconds)*time.Second, retryAfterMax)
	}
	if at, err := http.ParseTime(header); err == nil {
		return min(at.Sub(now), retryAfterMax)
	}
	return 0
}
