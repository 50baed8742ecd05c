package shardtest

import (
	"crypto/x509"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/klauspost/compress/snappy"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/cluster/wire/wiretest"
	"github.com/varve-db/varve/ingest/remotewrite"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/replica/join"
	"github.com/varve-db/varve/series"
)

// withShippedAlerts runs nodes that evaluate docs/alerts.yml over their own metrics, and notify a receiver.
func withShippedAlerts(t *testing.T, l layout, test func(c *onCall)) {
	path := filepath.Join(t.TempDir(), "alertmanager.yml")
	const receiver = `{route: {receiver: hook, group_by: ['...'], group_wait: 1s, group_interval: 5s},
receivers: [{name: hook, webhook_configs: [{url: 'http://` + worldAddress + `/hook'}]}]}`
	if err := os.WriteFile(path, []byte(receiver), 0o600); err != nil {
		t.Fatal(err)
	}
	rules, err := filepath.Abs("../../docs/alerts.yml")
	if err != nil {
		t.Fatal(err)
	}
	l.flags = append(l.flags, "--alertmanager.config.file="+path, "--self-scrape.interval=15s")
	l.file += fmt.Sprintf("\nrule_files: [%q]", rules)
	withFleet(t, l, func(f *fleet) {
		c := &onCall{fleet: f, notified: map[string]string{}}
		listener, err := f.network.Host("world", "127.0.0.240").Listen(f.t.Context(), worldAddress)
		f.must(err)
		s := &http.Server{Handler: c}
		go func() { _ = s.Serve(listener) }()
		defer s.Close()
		test(c)
	})
}

func (c *onCall) wantSilence(i int) {
	c.t.Helper()
	found := c.findings(i)
	c.mu.Lock()
	defer c.mu.Unlock()
	if found != "" || len(c.notified) > 0 {
		c.t.Errorf("the receiver has heard %v, and n%d finds:\n%s", c.notified, i, found)
	}
}

func TestANewServerHasNoFindings(t *testing.T) {
	withFleet(t, layout{shards: []int{3}, reference: true, flags: []string{"--self-scrape.interval=15s"}}, func(f *fleet) {
		for range 3 {
			time.Sleep(20 * time.Second)
			if found := f.findings(reference) + f.findings(1); found != "" {
				t.Error(found)
			}
		}
	})
}

func TestAFullDiskPagesAtOnceAndOnce(t *testing.T) {
	for name, node := range map[string]int{"a single node": reference, "a follower": 2} {
		t.Run(name, func(t *testing.T) {
			l := layout{shards: []int{3}}
			if node == reference {
				l = layout{shards: []int{1}, reference: true}
			}
			withShippedAlerts(t, l, func(c *onCall) {
				setReserve := func(bytes int64) {
					c.nodes[node].flags = append(c.nodes[node].flags, fmt.Sprint("--storage.disk-reserve=", bytes))
					c.restart(node)
				}
				free, err := pebblekv.FreeBytes(c.nodes[node].folder)
				c.must(err)
				setReserve(2 * int64(free))
				time.Sleep(15 * time.Second)
				c.want("VarveDiskFull", "firing")
				time.Sleep(time.Minute)
				setReserve(0)
				time.Sleep(5 * time.Minute)
				c.want("VarveDiskFull", "firing resolved")
			})
		})
	}
}

// failovers adds up that counter for the log of the samples.
func (f *fleet) failovers(nodes ...int) (sum int) {
	for _, i := range nodes {
		_, rest, _ := strings.Cut(f.get(i, "/metrics").body, fmt.Sprintf(`varve_log_failovers_total{group="%d",shard="1"} `, join.GroupSamples))
		count := 0
		_, err := fmt.Sscan(rest, &count)
		f.must(err)
		sum += count
	}
	return sum
}

func TestChangesOfLeaderBesideAPairPageNobody(t *testing.T) {
	withShippedAlerts(t, layout{shards: []int{3}, file: "ha: {replica-label: prometheus_replica}"}, func(c *onCall) {
		for node := 1; node <= 3; node++ {
			c.restart(node)
			time.Sleep(10 * time.Second)
		}
		if n := c.failovers(1, 2, 3); n != 0 {
			t.Errorf("a rolling restart counts as %d failovers", n)
		}
		old := c.leader(1)
		began := time.Now()
		// Both replicas scrape on time, however long their requests take. The standby is ahead, so its buffer is never empty.
		var senders sync.WaitGroup
		for name, offset := range map[string]time.Duration{"a": 0, "b": 10 * time.Second} {
			senders.Go(func() {
				for i := range time.Duration(30) {
					at := began.Add(offset + i*15*time.Second)
					time.Sleep(time.Until(at))
					var b series.Batch
					b.AddSeries(labels.FromStrings(series.MetricName, "up", "prometheus", "k8s", "prometheus_replica", name))
					b.AddSample(at.UnixMilli(), 0, 1)
					body := string(snappy.Encode(nil, remotewrite.AppendV1(nil, &b)))
					for try := 0; try < 60; try++ {
						if c.ask(old%3+1, http.MethodPost, "/api/v1/write", body, "Content-Type", "application/x-protobuf").code/100 == 2 {
							break
						}
						time.Sleep(time.Second)
					}
				}
			})
		}
		time.Sleep(57 * time.Second)
		c.isolate(true, old)
		time.Sleep(75 * time.Second)
		c.isolate(false, old)
		senders.Wait()
		c.wantSilence(old)
		c.contains("the gaps", c.get(old, "/api/v1/gaps"), `"gaps":[]`)
		if c.failovers(1, 2, 3) == 0 {
			t.Error("the loss of a leader counts as no failover")
		}
	})
}

func TestACertificatePagesBeforeItEnds(t *testing.T) {
	withShippedAlerts(t, layout{shards: []int{1}}, func(c *onCall) {
		folder, ca := t.TempDir(), wiretest.NewAuthority(t)
		files := ca.Issue(folder, &x509.Certificate{NotAfter: time.Now().Add(8 * time.Minute)}) // It began an hour ago.
		c.nodes[1].flags = append(c.nodes[1].flags, "--cluster.secret-file=",
			"--cluster.cert-file="+files.CertFile, "--cluster.key-file="+files.KeyFile, "--cluster.ca-file="+files.CAFile)
		c.restart(1)
		c.contains("the report", c.findings(1), "server warning certificate-ends", "cluster.cert-file", "on n1 expires at")
		time.Sleep(3 * time.Minute)
		c.want("VarveCertificateEnds", "firing")

		// The node goes on with its old certificate if the new one does not fit the key.
		other, err := os.ReadFile(ca.Issue(t.TempDir(), &x509.Certificate{}).CertFile)
		c.must(err)
		c.must(os.WriteFile(files.CertFile, other, 0o600))
		time.Sleep(2 * time.Second)
		c.contains("the report", c.findings(1), "certificate-ends")
		ca.Issue(folder, &x509.Certificate{})
		time.Sleep(2 * time.Second)
		c.lacksFindings(1, "certificate-ends")
	})
}
