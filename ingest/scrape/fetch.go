package scrape

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/klauspost/compress/gzip"
	commonconfig "github.com/prometheus/common/config"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/scrape"

	"github.com/varve-db/varve/internal/inflate"
)

// The texts of these errors are Prometheus's: users see them as a target's last error.
var (
	errBodyLimit = errors.New("body size limit exceeded")
	errZstd      = errors.New(`received a zstd-compressed response, but the "zstd-scrape" feature flag is not enabled`)
)

// jobSettings are one configuration of a job and the HTTP clients made from it.
type jobSettings struct {
	config  *config.ScrapeConfig
	options []commonconfig.HTTPClientOption
	accept  string
	// clients are keyed by the path of a Unix socket, or "" for TCP. A client tells its
	// connections apart only by the address, so sockets cannot share one.
	clients map[string]*http.Client
}

func newJobSettings(c *config.ScrapeConfig, options []commonconfig.HTTPClientOption, features Features) (*jobSettings, error) {
	s := &jobSettings{config: c, options: options, clients: map[string]*http.Client{}}
	if _, err := s.client(""); err != nil {
		return nil, err
	}
	escaping, err := config.ToEscapingScheme(c.MetricNameEscapingScheme, c.MetricNameValidationScheme)
	if err != nil {
		return nil, fmt.Errorf("invalid metric name escaping scheme, %w", err)
	}
	var accept strings.Builder
	weight := len(config.ScrapeProtocolsHeaders) + 1
	for _, protocol := range features.protocols(c) {
		accept.WriteString(config.ScrapeProtocolsHeaders[protocol])
		switch protocol {
		case config.PrometheusText1_0_0, config.OpenMetricsText1_0_0, config.OpenMetricsText2_0_0:
			fmt.Fprintf(&accept, ";%s=%s", model.EscapingKey, escaping)
		}
		fmt.Fprintf(&accept, ";q=0.%d,", weight)
		weight--
	}
	s.accept = fmt.Sprintf("%s*/*;q=0.%d", &accept, weight)
	return s, nil
}

func (s *jobSettings) client(socket string) (*http.Client, error) {
	if client := s.clients[socket]; client != nil {
		return client, nil
	}
	var options []commonconfig.HTTPClientOption
	if socket != "" {
		options = append(options, commonconfig.WithDialContextFunc(func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", socket)
		}))
	}
	client, err := commonconfig.NewClientFromConfig(s.config.HTTPClientConfig, s.config.JobName, append(options, s.options...)...)
	if err != nil {
		return nil, fmt.Errorf("error creating HTTP client: %w", err)
	}
	s.clients[socket] = client
	return client, nil
}

// keepSockets drops the clients of the Unix sockets that none of loops scrapes.
func (s *jobSettings) keepSockets(loops map[uint64]*loop) {
	used := map[string]bool{"": true}
	for _, l := range loops {
		used[l.target.GetValue(scrape.UnixSocketLabel)] = true
	}
	for socket, client := range s.clients {
		if !used[socket] {
			client.CloseIdleConnections()
			delete(s.clients, socket)
		}
	}
}

func (s *jobSettings) closeConnections() {
	for _, client := range s.clients {
		client.CloseIdleConnections()
	}
}

// fetcher gets the pages of one target.
type fetcher struct {
	client  *http.Client
	request *http.Request
	broken  error // why there is no client or no request
	timeout time.Duration
	limit   int64 // a body of so many bytes is too large
	// The sizes of the last page, and of it gzipped, choose the buffers for the next.
	lastSize, lastPacked int
}

// packedMax bounds the gzipped bytes that are read before any is unpacked.
const packedMax = 8 << 20

// trustedRatio bounds the room that is made for a page on its own word, in times its gzipped size.
const trustedRatio = 64

func newFetcher(s *jobSettings, target *scrape.Target, timeout time.Duration, agent string) *fetcher {
	f := &fetcher{timeout: timeout, limit: int64(s.config.BodySizeLimit)}
	if f.limit <= 0 {
		f.limit = math.MaxInt64
	}
	f.client, f.broken = s.client(target.GetValue(scrape.UnixSocketLabel))
	if f.broken == nil {
		f.request, f.broken = http.NewRequest(http.MethodGet, target.URL().String(), http.NoBody)
	}
	if f.broken != nil {
		return f
	}
	encoding := "identity"
	if s.config.EnableCompression {
		encoding = "gzip"
	}
	f.request.Header = http.Header{
		"Accept": {s.accept}, "Accept-Encoding": {encoding}, "User-Agent": {cmp.Or(agent, scrape.UserAgent)},
		"X-Prometheus-Scrape-Timeout-Seconds": {strconv.FormatFloat(timeout.Seconds(), 'f', -1, 64)},
	}
	return f
}

// fetch returns the target's page in a buffer of the Scraper, to which the caller gives it back.
func (f *fetcher) fetch(ctx context.Context, s *Scraper, c *claim) (body []byte, contentType string, err error) {
	if f.broken != nil {
		return nil, "", f.broken
	}
	ctx, cancel := context.WithTimeout(ctx, f.timeout)
	defer cancel()
	response, err := f.client.Do(f.request.WithContext(ctx))
	if err != nil {
		return nil, "", err
	}
	defer func() {
		if !errors.Is(err, errMemory) {
			_, _ = io.Copy(io.Discard, response.Body) // only so that the connection can be used again
		}
		response.Body.Close()
	}()
	if response.StatusCode != http.StatusOK {
		return nil, "", fmt.Errorf("server returned HTTP status %s", response.Status)
	}
	body = s.memory.buffers.Get(f.lastSize + bytes.MinRead).([]byte)
	c.page = int64(cap(body))
	c.hold(c.page)
	switch response.Header.Get("Content-Encoding") {
	case "gzip":
		body, err = f.gunzip(s, c, body, response.Body)
	case "zstd":
		err = errZstd
	default:
		body, err = f.read(c, body, response.Body)
	}
	if err != nil {
		if !errors.Is(err, errMemory) {
			s.memory.buffers.Put(body)
		}
		return nil, "", err
	}
	if len(body) > 0 {
		f.lastSize = len(body)
	}
	return body, response.Header.Get("Content-Type"), nil
}

// read appends all of r to the empty buffer. It asks the claim before it makes a larger one.
func (f *fetcher) read(c *claim, buffer []byte, r io.Reader) ([]byte, error) {
	for r = io.LimitReader(r, f.limit); ; {
		if cap(buffer)-len(buffer) < 2 {
			size := cap(buffer) + max(cap(buffer)/2, judgeBytes)
			if err := c.growPage(size); err != nil {
				return buffer, err
			}
			buffer = append(make([]byte, 0, size), buffer...)
		}
		n, err := r.Read(buffer[len(buffer) : cap(buffer)-1]) // Without a spare byte the parser copies the page.
		buffer = buffer[:len(buffer)+n]
		switch {
		case err != nil && err != io.EOF:
			return buffer, err
		case int64(len(buffer)) >= f.limit:
			return buffer, errBodyLimit
		case err != nil:
			return buffer, nil
		}
	}
}

// gunzip is read for a gzipped body. It unpacks a plain, small and sound one at once. Any
// other goes through a gzip.Reader, which bounds the memory and names what is wrong.
func (f *fetcher) gunzip(s *Scraper, c *claim, buffer []byte, r io.Reader) ([]byte, error) {
	packed := bytes.NewBuffer(s.memory.buffers.Get(f.lastPacked + bytes.MinRead).([]byte))
	_, err := packed.ReadFrom(io.LimitReader(r, packedMax))
	defer s.memory.buffers.Put(packed.Bytes())
	f.lastPacked = packed.Len()
	c.hold(int64(packed.Cap()))
	if err != nil {
		r = failing{err}
	} else if packed.Len() < packedMax {
		trusted := max(trustedRatio*int64(packed.Len()), 2*int64(f.lastSize)) // a damaged page may claim gigabytes
		most := min(f.limit-1, trusted, math.MaxInt)
		if size := gzippedSize(packed.Bytes()) + bytes.MinRead; size > int64(cap(buffer)) && size <= most {
			if err := c.growPage(int(size)); err != nil {
				return buffer, err
			}
			buffer = make([]byte, 0, size)
		}
		if body, ok := inflate.Gzip(buffer, packed.Bytes(), int(most)); ok {
			return body, nil
		}
	}
	z, err := gzip.NewReader(io.MultiReader(packed, r))
	if err != nil {
		return buffer, err
	}
	return f.read(c, buffer, z)
}

// gzippedSize returns the size that a gzipped body claims to have when it is unpacked.
func gzippedSize(packed []byte) int64 {
	if len(packed) < 4 {
		return 0
	}
	return int64(binary.LittleEndian.Uint32(packed[len(packed)-4:]))
}

// failing is a reader that has nothing but an error.
type failing struct{ err error }

func (f failing) Read([]byte) (int, error) { return 0, f.err }
