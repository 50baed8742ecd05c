package main

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"math"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"sync"
	"time"

	"github.com/valyala/fasthttp"
)

const (
	senderCapture = "../../testdata/captures/node_15s.tsd.zst"
	senderSeries  = 50_000
	// senderWarm scrapes make the series known, and are not measured.
	senderWarm = 3
	// senderQuiet is for how many seconds a server must be idle to have stored what it buffers.
	senderQuiet = 2
)

// measureSenders sends the series of node exporters in the manner of each of senderKinds that
// -match selects. -scale shortens the load, and leaves the number of series as it is.
func measureSenders(ctx context.Context, o options, servers []*running) (setReport, error) {
	page, err := readHostSeries(senderCapture)
	if err != nil {
		return setReport{}, err
	}
	fmt.Printf("senders: %d series\n\n| sender | server | CPU-us per sample | to the faster peer | goal |\n|---|---|---:|---:|---:|\n", senderSeries)
	for _, k := range senderKinds {
		if !regexp.MustCompile(o.queries.match).MatchString(k.name) {
			continue
		}
		scrapes := o.queries.scaled(40)
		if k.paced {
			scrapes = o.queries.scaled(6)
		}
		end := time.Now()
		bodies := k.bodies(page, senderSeries, senderWarm+scrapes, end)
		costs := make([]float64, len(servers))
		peer := math.NaN()
		for i, s := range servers {
			used, err := k.measure(ctx, *s, bodies, end)
			if err != nil {
				return setReport{}, fmt.Errorf("%s, %s: %w", k.name, s.name, err)
			}
			costs[i] = used.Seconds() * 1e6 / float64(senderSeries*scrapes)
			if !s.isVarve() && !(peer < costs[i]) {
				peer = costs[i]
			}
		}
		for i, s := range servers {
			fmt.Printf("| %s | %s | %.2f | %.2f | %s |\n", k.name, s.name, costs[i], costs[i]/peer, per(k.goal, math.Ceil(k.goal), "%.2f"))
		}
	}
	fmt.Println()
	return setReport{}, nil
}

// measure returns the CPU time that a new server takes for the scrapes behind senderWarm.
func (k senderKind) measure(ctx context.Context, s running, bodies [][][]byte, end time.Time) (time.Duration, error) {
	only := []*running{&s}
	defer discard(only)
	flags, err := k.flags(&s)
	if err != nil {
		return 0, err
	}
	if err := s.open(ctx, flags...); err != nil {
		return 0, err
	}
	clients := make([]fasthttp.Client, 2)
	if k.paced {
		clients = make([]fasthttp.Client, len(bodies[0]))
	}
	for i := range clients {
		clients[i].TLSConfig = &tls.Config{RootCAs: senderRoots}
		clients[i].MaxIdleConnDuration = minute
		// A server on a busy machine closes connections whose handshake is late.
		clients[i].RetryIfErr = func(*fasthttp.Request, int, error) (resetTimeout, retry bool) { return false, true }
		defer clients[i].CloseIdleConnections()
	}
	deliver := func(scrapes [][][]byte) error {
		for _, requests := range scrapes {
			if err := k.sendScrape(&s, clients, requests); err != nil {
				return err
			}
		}
		if s.name == "victoria-metrics" { // It buffers the newest samples for longer than senderQuiet.
			if err := send(ctx, http.MethodPost, s.process.base+"/internal/force_flush", nil); err != nil {
				return err
			}
		}
		return settle(ctx, only, senderQuiet)
	}
	if err := deliver(bodies[:senderWarm]); err != nil {
		return 0, err
	}
	used, err := s.cpuDuring(func() error { return deliver(bodies[senderWarm:]) })
	if err != nil {
		return 0, err
	}
	form := url.Values{"query": {"min(count_over_time(node_cpu_seconds_total[1h]))"}, "time": {fmt.Sprint(end.Unix() + 1)}}
	found, err := askNumber(ctx, s.server, s.process.base, form)
	if err == nil && found != len(bodies) {
		err = fmt.Errorf("a series has %d samples of %d", found, len(bodies))
	}
	return used, err
}

// sendScrape shares the requests out among the clients, and returns when all are answered.
func (k senderKind) sendScrape(s *running, clients []fasthttp.Client, requests [][]byte) error {
	errs := make([]error, len(clients))
	var all sync.WaitGroup
	began := time.Now()
	for c := range clients {
		if k.paced {
			time.Sleep(time.Until(began.Add(time.Duration(c+1) * time.Second / time.Duration(len(clients)))))
		}
		all.Go(func() {
			var request fasthttp.Request
			var response fasthttp.Response
			request.SetRequestURI(s.process.base + "/api/v1/write")
			request.Header.SetMethod(http.MethodPost)
			request.Header.SetContentType("application/x-protobuf")
			request.Header.SetContentEncoding("snappy")
			for i := c; i < len(requests) && errs[c] == nil; i += len(clients) {
				request.SetBodyRaw(requests[i])
				if errs[c] = clients[c].DoTimeout(&request, &response, minute); errs[c] == nil && response.StatusCode()/100 != 2 {
					errs[c] = fmt.Errorf("status %d: %s", response.StatusCode(), response.Body())
				}
			}
		})
	}
	all.Wait()
	return cmp.Or(errs...)
}

// flags returns the further flags that the server needs for this sender.
func (k senderKind) flags(s *running) ([]string, error) {
	if !k.paced {
		return nil, nil
	}
	s.scheme = "https"
	keys, config := s.dir+".pem", s.dir+".yml"
	text := fmt.Appendf(nil, "tls_server_config: {cert_file: %q, key_file: %q}\n", keys, keys)
	if err := os.MkdirAll(filepath.Dir(s.dir), 0o755); err != nil {
		return nil, err
	}
	if err := errors.Join(writeCertificate(keys), os.WriteFile(config, text, 0o600)); err != nil {
		return nil, err
	}
	if s.name == "victoria-metrics" {
		return []string{"-tls", "-tlsCertFile=" + keys, "-tlsKeyFile=" + keys}, nil
	}
	return []string{"--web.config.file=" + config}, nil
}

// senderRoots are the certificates that writeCertificate has made.
var senderRoots = x509.NewCertPool()

// writeCertificate writes a new certificate for the loopback address and its key into one
// file. The clients of this process trust it.
func writeCertificate(path string) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	template := &x509.Certificate{NotAfter: time.Now().Add(hour), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		return err
	}
	private, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		return err
	}
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate})
	senderRoots.AppendCertsFromPEM(text)
	http.DefaultClient.Transport = &http.Transport{TLSClientConfig: &tls.Config{RootCAs: senderRoots}}
	return os.WriteFile(path, append(text, pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: private})...), 0o600)
}
