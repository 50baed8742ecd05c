package forward

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"math"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/forward/forwardtest"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/series"
)

type samples = map[string][]forwardtest.Sample

// settled is long enough for a round with the default deadline, and for its acknowledgement.
const settled = 8 * time.Second

func TestWhatIsSent(t *testing.T) {
	for _, protocol := range []string{"send_native_histograms: false", protocol2} {
		withNode(t, func(n *node) {
			r := n.receive("to", nil)
			n.settings.Tenants = tenantNames[:2]
			n.settings.ExternalLabels = map[string]string{"site": "x", "own": "outer"}
			n.configure("to send_exemplars: true, " + protocol +
				", write_relabel_configs: [{source_labels: [__name__], regex: secret, action: drop}, {source_labels: [site], target_label: copy}]")
			n.start()
			now := time.Now().UnixMilli()
			minusZero := math.Copysign(0, -1)
			for tenant := range series.TenantID(3) {
				b := series.Batch{Metadata: []series.Metadata{{Metric: "hits", Type: model.MetricTypeCounter, Help: "Hits."}}}
				b.AddSeries(labels.FromStrings("__name__", "hits_total", "own", "inner"))
				b.AddSample(now+1, now-6, minusZero)
				b.AddEncodedExemplar(now+1, 2.5, series.AppendLabels(nil, labels.FromStrings("trace", "t1")))
				b.AddSeries(labels.FromStrings("__name__", "secret"))
				b.AddSample(now, 0, 1)
				b.AddSeries(labels.FromStrings("__name__", "h"))
				b.AddHistogram(series.Histogram{Timestamp: now, Float: &histogram.FloatHistogram{Sum: 3}})
				n.append(tenant, &b)
			}
			time.Sleep(time.Minute + settled)
			want := samples{}
			dropped := uint64(4)
			for _, tenant := range []string{"", "team-a"} {
				want[tenant+`{__name__="hits_total", copy="x", own="inner", site="x"}`] = []forwardtest.Sample{{Time: now + 1, Bits: 1 << 63}}
				if protocol == protocol2 {
					want[tenant+`{__name__="h", copy="x", own="outer", site="x"}`] = []forwardtest.Sample{{Time: now, Bits: math.Float64bits(3), Histogram: true}}
					dropped--
					n.contains(r.Notes(), "started 7")
				}
			}
			n.expect(r, want)
			n.contains(r.Notes(), `exemplar {trace="t1"} 2.5`, "described counter Hits.")
			if s := n.status("to"); s.Sent != uint64(len(want)) || s.Dropped != dropped || len(s.Problems) > 0 {
				t.Errorf("%+v", s)
			}
			families, err := n.registry.Gather()
			n.must(err)
			n.contains(families, "prometheus_remote_storage_samples_total", "dropped_series")
		})
	}
}

// A fault of the address, the protocol or the login keeps the samples. A refusal drops them. Both are shown.
func TestResponses(t *testing.T) {
	for _, c := range []struct {
		code         int
		entry, shown string
		lost         bool
	}{
		{code: 401, shown: "the login was refused: the receiver responded 401 Unauthorized: why"},
		{code: 403, shown: "the login was refused"},
		{code: 404, shown: "404 Not Found"},
		{code: 405, shown: "405"},
		{code: 500, shown: "500"},
		{code: 302, shown: "redirects to " + receivers + "/login"},
		{code: 200, entry: protocol2, shown: "did not confirm remote write 2.0"},
		{code: 0, entry: "remote_timeout: 2s", shown: "did not respond within remote_timeout (2s)"},
		{code: 429, entry: "queue_config: {retry_on_http_429: true}", shown: "429"},
		{code: 429, shown: "429"},
		{code: 400, shown: "400 Bad Request: why", lost: true},
		{code: 500, entry: "queue_config: {sample_age_limit: 15s}", lost: true},
	} {
		t.Run(fmt.Sprint(c.code, " ", c.entry), func(t *testing.T) {
			withNode(t, func(n *node) {
				var healed atomic.Bool
				n.routes.HandleFunc("/login", func(http.ResponseWriter, *http.Request) {})
				r := n.receive("to", func(w http.ResponseWriter, _ *http.Request) bool {
					if healed.Load() {
						return false
					}
					if c.code == 0 {
						time.Sleep(3 * time.Second)
					}
					w.Header().Set("Location", "/login")
					http.Error(w, "why", cmp.Or(c.code, 500))
					return true
				})
				n.configure("to follow_redirects: true, " + c.entry)
				n.start()
				want := samples{}
				n.write("m", 2, want)
				time.Sleep(30 * time.Second)
				s := n.status("to")
				n.contains(s.Problems, c.shown)
				if c.lost {
					clear(want)
					n.contains(s.Problems, "lacks samples written from 2000-01-01T00:00:00Z to 2000-01-01T00:00:00Z (up to 2, ")
				} else if s.State != StateFailing || s.Delay != 30 || s.QueuedBytes == 0 {
					t.Errorf("%+v", s)
				}
				healed.Store(true)
				time.Sleep(settled)
				n.expect(r, want)
				if s := n.status("to"); s.State != StateOK || s.Delay != 0 || s.Sent+s.Refused+s.Dropped != 2 {
					t.Errorf("%+v", s)
				}
			})
		})
	}
}

func TestA202OfProtocol2NeedsNoCounts(t *testing.T) {
	withNode(t, func(n *node) {
		n.receive("to", func(w http.ResponseWriter, _ *http.Request) bool {
			w.WriteHeader(http.StatusAccepted)
			return true
		})
		n.configure("to " + protocol2)
		n.start()
		n.write("m", 2, samples{})
		time.Sleep(settled)
		if s := n.status("to"); s.State != StateOK || s.Sent != 2 || s.Delay != 0 || len(s.Problems) > 0 {
			t.Errorf("%+v", s)
		}
	})
}

func TestRetryAfterAndLargeRequests(t *testing.T) {
	withNode(t, func(n *node) {
		var requests atomic.Int32
		r := n.receive("to", func(w http.ResponseWriter, q *http.Request) bool {
			body, _ := io.ReadAll(q.Body)
			q.Body = io.NopCloser(bytes.NewReader(body))
			if requests.Add(1) == 1 {
				w.Header().Set("Retry-After", "20")
				w.WriteHeader(http.StatusServiceUnavailable)
				return true
			}
			if len(body) > 300 {
				w.WriteHeader(http.StatusRequestEntityTooLarge)
			}
			return len(body) > 300
		})
		n.configure("to")
		n.start()
		want := samples{}
		n.write("m", 100, want)
		if time.Sleep(24 * time.Second); requests.Load() != 1 {
			t.Errorf("%d requests within Retry-After", requests.Load())
		}
		time.Sleep(2 * time.Second)
		n.expect(r, want)
	})
}

// A round that was cut anew would have other lanes. Their requests would mix what the receiver has with what it
// lacks within one record, where no halving parts them.
func TestARoundIsRepeatedAsItWas(t *testing.T) {
	withNode(t, func(n *node) {
		var allowed atomic.Int32
		allowed.Store(1)
		r := n.receive("to", func(w http.ResponseWriter, _ *http.Request) bool {
			refused := allowed.Add(-1) < 0
			if refused {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
			return refused
		})
		n.configure("to queue_config: {max_samples_per_send: 40}")
		n.start()
		want := samples{}
		var b series.Batch
		for i := range 40 {
			ls := labels.FromStrings("__name__", "twice", "i", fmt.Sprint(i))
			b.AddSeries(ls)
			for at := range int64(2) {
				b.AddSample(time.Now().UnixMilli()+at, 0, 0)
				want[ls.String()] = append(want[ls.String()], forwardtest.Sample{Time: time.Now().UnixMilli() + at})
			}
		}
		n.append(0, &b)
		time.Sleep(settled)
		n.write("later", 40, want)
		n.crash()
		allowed.Store(1000)
		n.start()
		time.Sleep(settled)
		n.expect(r, want)
		if s := n.status("to"); s.Refused > 0 {
			t.Errorf("repeated samples count as refused: %+v", s)
		}
	})
}

// One of two destinations hangs until the queue is full, or the disk.
func TestAFullQueueLeavesAnExactGap(t *testing.T) {
	for _, cause := range []string{causeBound, causeDisk} {
		withNode(t, func(n *node) {
			var hangs atomic.Bool
			slow := n.receive("slow", func(_ http.ResponseWriter, q *http.Request) bool {
				hung := hangs.Load()
				if hung {
					_, _ = io.Copy(io.Discard, q.Body) // the sender may leave
					<-q.Context().Done()
				}
				return hung
			})
			quick := n.receive("quick", nil)
			if cause == causeBound {
				n.settings.QueueBytesMax = 2000
			}
			n.configure("slow", "quick")
			n.start()
			all := samples{}
			for i := range 20 {
				hangs.Store(i >= 3)
				n.write("m", 20, all)
				if cause == causeDisk && i >= 17 {
					n.disk.room.Store(int32(kv.Reserved))
				}
				n.flush()
				time.Sleep(5200 * time.Millisecond)
				n.expect(quick, all)
				time.Sleep(4800 * time.Millisecond)
			}
			n.contains(n.status("slow").Problems, "lacks samples written from 2000-01-01T00:00:20Z to ", cause)
			hangs.Store(false)
			time.Sleep(time.Minute)
			n.stop()
			n.start()
			time.Sleep(time.Second)
			gaps := n.status("slow").Gaps
			if len(gaps) != 1 || len(n.status("quick").Gaps) > 0 {
				n.t.Fatalf("gaps %+v and %+v", gaps, n.status("quick").Gaps)
			}
			outside := samples{}
			for name, list := range all {
				for _, s := range list {
					if s.Time <= gaps[0].From || s.Time >= gaps[0].To {
						outside[name] = append(outside[name], s)
					}
				}
			}
			n.expect(slow, outside)
		})
	}
}

func TestARemovedDestinationKeepsItsQueueForAnHour(t *testing.T) {
	withNode(t, func(n *node) {
		var down atomic.Bool
		r := n.receive("to", away(&down))
		n.configure("to")
		n.start()
		time.Sleep(time.Second)
		want := samples{}
		n.configure()
		time.Sleep(time.Second)
		n.write("m", 1, want)
		n.flush()
		time.Sleep(59 * time.Minute)
		n.must(n.db.Step(n.t.Context()))
		n.contains(n.status("to").State, StateRemoved)
		n.configure("to")
		time.Sleep(settled)
		n.expect(r, want)

		n.configure()
		time.Sleep(time.Second)
		n.write("m", 1, nil)
		n.flush()
		time.Sleep(61 * time.Minute)
		n.must(n.db.Step(n.t.Context()))
		if all := n.forwarder.Status(); len(all) > 0 || n.logRows() > 0 {
			t.Errorf("%d records stay for %+v", n.logRows(), all)
		}
	})
}

// A restored store sends nothing that its source may have sent, and a damaged row is a gap too.
func TestARestoredStoreStartsAtItsEnd(t *testing.T) {
	for _, cause := range []string{causeRestored, causeRow} {
		withNode(t, func(n *node) {
			var down atomic.Bool
			down.Store(true)
			r := n.receive("to", away(&down))
			n.configure("to")
			n.start()
			n.write("m", 1, nil)
			time.Sleep(settled)
			n.stop()
			if cause == causeRestored {
				n.origin = 7
			} else {
				var b kv.Batch
				b.Set(rowKey("to"), []byte(`{"round":{}}`))
				n.must(n.disk.Apply(&b, kv.Sync))
			}
			down.Store(false)
			n.start()
			want := samples{}
			n.write("m", 1, want)
			time.Sleep(settled)
			n.expect(r, want)
			n.contains(n.status("to").Problems, cause)
		})
	}
}

func TestADamagedRecordIsAGap(t *testing.T) {
	withNode(t, func(n *node) {
		var spoil atomic.Bool
		n.disk.before = func(b *kv.Batch) {
			if op := b.Ops()[0]; op.Kind == kv.OpSet && op.Key[0] == 'W' && spoil.Swap(false) {
				op.Value[0] = 99
			}
		}
		r := n.receive("to", nil)
		n.configure("to")
		n.start()
		want := samples{}
		n.write("m", 1, want)
		time.Sleep(time.Second)
		spoil.Store(true)
		n.write("m", 1, nil)
		time.Sleep(time.Second)
		n.write("m", 1, want)
		time.Sleep(settled)
		n.expect(r, want)
		n.contains(n.status("to").Problems, "from 2000-01-01T00:00:00Z to 2000-01-01T00:00:02Z: "+causeDamage)
	})
}

// The disk refuses all records of an epoch, and its flush. The next start opens that epoch again.
func TestAStartBehindTheCursor(t *testing.T) {
	withNode(t, func(n *node) {
		r := n.receive("to", nil)
		n.configure("to")
		n.start()
		time.Sleep(time.Second)
		n.disk.full.Store(true)
		var b series.Batch
		b.AddSeries(labels.FromStrings("__name__", "refused"))
		b.AddSample(time.Now().UnixMilli(), 0, 1)
		if _, err := n.db.Append(n.t.Context(), 0, &b); err == nil || n.db.Flush(n.t.Context()) == nil {
			n.t.Fatal("the full disk has taken a record or a flush")
		}
		time.Sleep(settled)
		n.crash()
		n.disk.full.Store(false)
		n.start()
		want := samples{}
		n.write("m", 1, want)
		time.Sleep(settled)
		n.expect(r, want)
	})
}

func TestALateFirstRoundIsAGap(t *testing.T) {
	withNode(t, func(n *node) {
		n.receive("to", nil)
		n.start()
		n.rows.crashed.Store(true) // So is a cluster with an old node.
		n.configure("to")
		n.write("m", 1, nil)
		time.Sleep(newFor)
		synctest.Wait() // The sender tries again at this instant.
		n.flush()
		n.write("m", 1, nil)
		n.rows.crashed.Store(false)
		time.Sleep(settled)
		n.contains(n.status("to").Problems, "from 2000-01-01T00:00:00Z to 2000-01-01T00:10:00Z: "+causeLate)
	})
}

func TestPlainHTTPAtAPortOfTLS(t *testing.T) {
	withNode(t, func(n *node) {
		n.receive("to", func(w http.ResponseWriter, _ *http.Request) bool {
			http.Error(w, "Client sent an HTTP request to an HTTPS server.", http.StatusBadRequest)
			return true
		})
		r := n.receive("right", nil)
		n.configure("to")
		n.start()
		want := samples{}
		n.write("m", 1, want)
		time.Sleep(2 * settled)
		n.contains(n.status("to").Problems, "has to begin with https://")
		n.configureText("[{name: to, url: '" + receivers + "/right'}]")
		time.Sleep(settled)
		n.expect(r, want)
	})
}

func TestAnHTMLPageIsNoReceipt(t *testing.T) {
	withNode(t, func(n *node) {
		n.routes.HandleFunc("/to", func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, "\n<!doctype html><title>Log in</title>") // the sender may leave
		})
		n.configure("to")
		n.start()
		n.write("m", 1, nil)
		time.Sleep(2 * settled)
		n.contains(n.status("to").Problems, "200 OK with an HTML page")
	})
}

func TestAnErrorQuotesNoPassword(t *testing.T) {
	for _, address := range []string{"http://u:hidden/x@a/", "http://u:hidden@a:port/", "u:hidden@a/", "hidden@a/", "http:/u:hidden@a/"} {
		_, err := Parse([]byte("remote_write: [{url: '"+address+"'}]"), "", model.UTF8Validation)
		if err == nil || strings.Contains(err.Error(), "hidden") {
			t.Errorf("%s: %v", address, err)
		}
	}
}

func TestAMistakeInTheFileIsAProblem(t *testing.T) {
	withNode(t, func(n *node) {
		n.configure("to")
		n.start()
		time.Sleep(time.Second)
		n.forwarder.Apply(Settings{Unreadable: true})
		n.contains(n.status("to"), StateFailing, "remote_write has a mistake")
	})
}

func TestSecretsInAURLAreHidden(t *testing.T) {
	withNode(t, func(n *node) {
		n.configureText("[{url: 'http://hidden@127.0.0.2:81/?db=shown&p=hidden&X-License-Key=hidden'}]")
		n.start()
		n.write("m", 1, nil)
		time.Sleep(time.Minute)
		families, err := n.registry.Gather()
		n.must(err)
		all := fmt.Sprint(n.forwarder.Status(), YAML(n.settings.Destinations), families)
		if n.contains(all, "db=shown", `Post "`); strings.Contains(all, "hidden") {
			t.Errorf("%.1000s", all)
		}
	})
}

func TestParse(t *testing.T) {
	for text, want := range map[string]string{
		`[{url: "http://u:hidden@a/"}, {url: "http://u:hidden@a/", headers: {Key: hidden}}]`:    "http://u:xxxxx@a/,http://u:xxxxx@a/ #2",
		`[{url: "https://a/", name: s, sigv4: {region: r, access_key: k, secret_key: hidden}}]`: "s",
		`[{url: "https://a/", name: g, google_iam: {credentials_file: f}}]`:                     "g",
		`[{url: "https://a/", name: z, azuread: {managed_identity: {client_id: ""}}}]`:          "z",
		`[{url: "http://a/", name: n}, {url: "http://b/", name: n}]`:                            "two entries",
		`[{url: "a:9090/api/v1/write"}]`:                                                        "must begin with http://",
		`[{url: "http://a/", queue: {}}]`:                                                       "field queue not found",
		`[null]`:                                                                                "empty entry",
	} {
		all, err := Parse([]byte("remote_write: "+text), "", model.UTF8Validation)
		var names []string
		for _, d := range all {
			names = append(names, d.Name)
		}
		if got := strings.Join(names, ","); err == nil && got != want || err != nil && (len(want) < 5 || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: got %s, %v; want %s", text, got, err, want)
		}
		if shown := YAML(all); strings.Contains(shown, "hidden") {
			t.Errorf("a secret is shown:\n%s", shown)
		}
	}
}
