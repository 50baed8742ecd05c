package certs

import (
	"context"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/internal/metric"
)

const (
	// A certificate is due in the last noticePercent of its lifetime, and at most noticeMax before its end.
	// Tools that renew certificates usually do so with a third of the lifetime left.
	noticePercent = 15
	noticeMax     = 28 * 24 * time.Hour
	// readEvery is how often the certificates are read while none is due.
	readEvery = time.Minute
)

const advice = "Renew the certificate, and replace its files. See docs/operating/NODE-FAILURES.md#a-certificate-in-varves-configuration-expires"

// Use is the certificate that limits how long a setting works.
type Use struct {
	Setting     string
	File        string // empty if the setting has the text of the certificate
	Certificate *x509.Certificate
}

// due returns the time by which a certificate should be renewed.
func due(c *x509.Certificate) time.Time {
	return c.NotAfter.Add(-min(c.NotAfter.Sub(c.NotBefore)/100*noticePercent, noticeMax))
}

// Watch reads the certificates when somebody asks for them.
type Watch struct {
	Read func() []Use
	Node string // empty on a single node
	Now  func() time.Time

	mu   sync.Mutex
	uses []Use
	read time.Time
}

// current returns one use for each setting and file, the most urgent first.
func (w *Watch) current() []Use {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := w.Now()
	// A certificate that seems due may just have been renewed.
	urgent := len(w.uses) > 0 && now.After(due(w.uses[0].Certificate))
	if !urgent && now.Sub(w.read).Abs() < readEvery {
		return w.uses
	}
	all := w.Read()
	slices.SortStableFunc(all, func(a, b Use) int { return due(a.Certificate).Compare(due(b.Certificate)) })
	w.read = now
	w.uses = nil
	seen := map[[2]string]bool{}
	for _, u := range all {
		u.File = strings.ToValidUTF8(u.File, "?") // It becomes a label.
		if name := [2]string{u.Setting, u.File}; !seen[name] {
			seen[name] = true
			w.uses = append(w.uses, u)
		}
	}
	return w.uses
}

// Findings returns a warning for each certificate that is due, and a problem for each that has ended.
func (w *Watch) Findings(context.Context) (all []health.Finding) {
	now := w.Now()
	for _, u := range w.current() {
		c := u.Certificate
		if !now.After(due(c)) {
			break
		}
		f := health.Finding{Part: "server", Kind: "certificate-ends", Severity: health.Warning, Since: due(c), Advice: advice}
		verb := "expires"
		if now.After(c.NotAfter) {
			f.Severity = health.Problem
			verb = "expired"
		}
		where := u.Setting
		if u.File != "" {
			where += " (" + u.File + ")"
		}
		if w.Node != "" {
			where += " on " + w.Node
		}
		f.Figure = "A certificate " + verb
		f.Text = fmt.Sprintf("The certificate %.100q of %s %s at %s.", c.Subject, where, verb, c.NotAfter.UTC().Format(time.RFC3339))
		all = append(all, f)
	}
	return all
}

// Register adds the metrics.
func (w *Watch) Register(to prometheus.Registerer) {
	with := metric.In(to, "varve_certificate_")
	end := with.Declare("end_timestamp_seconds", "When the certificate of a setting ends.", "setting", "file")
	renew := with.Declare("due_timestamp_seconds", "When the certificate of a setting should have been renewed.", "setting", "file")
	with.Collect(func(to metric.Scrape) {
		for _, u := range w.current() {
			end(to, float64(u.Certificate.NotAfter.Unix()), u.Setting, u.File)
			renew(to, float64(due(u.Certificate).Unix()), u.Setting, u.File)
		}
	})
}
