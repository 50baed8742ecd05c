//go:build e2e

package e2e

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/varve-db/varve/e2e/processtest"
)

// topicScale takes one server through the phases of BenchmarkTopicsAtScale.
type topicScale struct {
	*node
	b        *testing.B
	messages int
}

// BenchmarkTopicsAtScale prints the server's processor time for each unit of work, and its peak
// memory. E2E_MESSAGES and E2E_READERS set the size. Use -benchtime 1x.
func BenchmarkTopicsAtScale(b *testing.B) {
	n := processtest.Number(b, "E2E_MESSAGES", 200_000)
	s := &topicScale{b: b, messages: n, node: newNode(b, "--storage.memory=4GiB", "--redis.max-memory=2GiB", "--http.max-connections=10000", "--http.max-connections-per-address=10000")}
	s.must(s.call(http.MethodPut, "big", `{"ack_timeout":"1h"}`, nil))
	s.phase("publish, a message", n, func() { s.publish("big", n) })
	s.phase("take without an ack, a message", n/2, func() { s.take("big", "g", n/2) })
	s.Kill()
	s.start()
	s.phase("restart, a message", n, func() { s.AwaitReady(); s.awaitLength("big", n) })
	s.phase("create, a topic", n/100, func() {
		s.each(n/100, func(i int) error { return s.call(http.MethodPost, fmt.Sprint("small", i, "/messages"), "m", nil) })
	})
	s.phase("redeliver, a message", n/2, func() {
		s.must(s.call(http.MethodPut, "big", `{"ack_timeout":"1ms"}`, nil))
		s.take("big", "g", n/2)
	})
	s.phase("move to dead letters, a message", n/2, func() {
		s.must(s.call(http.MethodPut, "big", `{"ack_timeout":"1ms","max_deliveries":1}`, nil))
		s.awaitLength("big.dead", n/2)
	})
	s.phase("remove by age, a message", n, func() {
		s.must(s.call(http.MethodPut, "big", `{"max_age":"1ms"}`, nil))
		s.awaitLength("big", 0)
	})
	readers := processtest.Number(b, "E2E_READERS", n/400)
	s.phase("readers without a group, a delivery", readers*4, func() { s.follow("all", readers, 4, readers*4) })
	s.phase("consumers of one group, a delivery", readers, func() { s.follow("one", readers, readers, readers) })
	s.phase("groups with max_pending 1, a delivery", readers*2, func() { s.follow("each", readers, 2, readers*2) })
	s.phase("16 MiB past stalled readers, a reader", readers/25, func() { s.stall(readers / 25) })
	b.ReportMetric(0, "ns/op")
}

func (s *topicScale) must(err error) {
	if err != nil {
		s.b.Fatal(err)
	}
}

func (s *topicScale) processorMicros() (sum float64) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", s.Pid()))
	s.must(err)
	for _, field := range strings.Fields(string(stat))[13:15] {
		ticks, err := strconv.ParseFloat(field, 64)
		s.must(err)
		sum += ticks * 10_000
	}
	return sum
}

func (s *topicScale) phase(name string, units int, run func()) {
	before, began := s.processorMicros(), time.Now()
	run()
	fmt.Printf("%-45s %8d %8.1f µs %6.1f s, peak %d MiB\n", name, units,
		(s.processorMicros()-before)/float64(units), time.Since(began).Seconds(), s.peakDataBytes()>>20)
}

func (s *topicScale) call(method, path, body string, answer any) error {
	r, err := send(method, s.url+"/kv/topics/"+path, "", []byte(body))
	if err == nil && r.status/100 != 2 {
		return fmt.Errorf("%s %s: %d %s", method, path, r.status, r.body)
	} else if err == nil && answer != nil {
		unmarshal(s.b, r.body, answer)
	}
	return err
}

func (s *topicScale) each(n int, call func(i int) error) {
	var calls errgroup.Group
	calls.SetLimit(16)
	for i := range n {
		calls.Go(func() error { return call(i) })
	}
	s.must(calls.Wait())
}

// publish sends messages of 100 bytes in batches of 1,000.
func (s *topicScale) publish(topic string, messages int) {
	batch := `{"messages":[` + strings.Repeat(`,{"data":"`+strings.Repeat("m", 100)+`"}`, 1000)[1:] + `]}`
	for range messages / 1000 {
		s.must(s.call(http.MethodPost, topic+"/batch", batch, nil))
	}
}

func (s *topicScale) take(topic, group string, messages int) {
	path := topic + "/groups/" + group
	s.must(s.call(http.MethodPut, path, "", nil))
	for messages > 0 {
		var page struct{ Messages []struct{} }
		s.must(s.call(http.MethodGet, fmt.Sprint(path, "/messages?wait=1s&limit=", min(messages, 1000)), "", &page))
		messages -= len(page.Messages)
	}
}

func (s *topicScale) awaitLength(topic string, want int) {
	for end := time.Now().Add(5 * patience); ; time.Sleep(100 * time.Millisecond) {
		var shown struct{ Length int }
		if err := s.call(http.MethodGet, topic, "", &shown); err == nil && shown.Length == want {
			return
		} else if time.Now().After(end) {
			s.b.Fatalf("%s has %d messages, want %d: %v", topic, shown.Length, want, err)
		}
	}
}

// open returns a stream of events whose head has arrived.
func (s *topicScale) open(path string) (net.Conn, *bufio.Scanner) {
	conn, err := new(net.Dialer).DialContext(s.b.Context(), "tcp", s.HTTP)
	s.must(err)
	_, err = io.WriteString(conn, "GET /kv/topics/"+path+" HTTP/1.1\r\nHost: localhost\r\nAccept: text/event-stream\r\n\r\n")
	s.must(err)
	response, err := http.ReadResponse(bufio.NewReader(conn), nil) //nolint:bodyclose // the caller closes the connection
	if s.must(err); response.StatusCode != http.StatusOK {
		s.b.Fatalf("%s: %s", path, response.Status)
	}
	return conn, bufio.NewScanner(response.Body)
}

// follow publishes single messages to streams. The topic's name says which of them share a group.
func (s *topicScale) follow(topic string, readers, messages, deliveries int) {
	s.must(s.call(http.MethodPut, topic, map[string]string{"each": `{"max_pending":1,"ack_timeout":"1h"}`}[topic], nil))
	var done atomic.Int64
	var reading, acks errgroup.Group
	acks.SetLimit(16)
	defer func() { _ = reading.Wait() }() // it has no errors
	for i := range readers {
		path := topic + map[string]string{"one": "/groups/g", "each": fmt.Sprint("/groups/", i)}[topic]
		s.must(s.call(http.MethodPut, path, "", nil))
		conn, lines := s.open(fmt.Sprint(path, "/messages?consumer=", i))
		defer conn.Close()
		reading.Go(func() error {
			for lines.Scan() {
				if id, ok := strings.CutPrefix(lines.Text(), "id: "); ok && path != topic {
					acks.Go(func() error {
						defer done.Add(1)
						return s.call(http.MethodPost, path+"/ack", `{"ids":["`+id+`"]}`, nil)
					})
				} else if ok && id != "0-0" {
					done.Add(1)
				}
			}
			return nil
		})
	}
	for range messages {
		s.must(s.call(http.MethodPost, topic+"/messages", "m", nil))
	}
	if !eventually(5*patience, func() bool { return done.Load() >= int64(deliveries) }) {
		s.b.Fatalf("%d of %d deliveries", done.Load(), deliveries)
	}
	s.must(acks.Wait())
}

// stall publishes and consumes while other readers leave their streams unread.
func (s *topicScale) stall(readers int) {
	const messages = 256
	s.must(s.call(http.MethodPut, "slow", "", nil))
	for range readers {
		conn, _ := s.open("slow/messages?limit=1000")
		defer conn.Close()
		s.must(conn.(*net.TCPConn).SetReadBuffer(4096))
	}
	for range messages {
		s.must(s.call(http.MethodPost, "slow/messages", strings.Repeat("m", 64<<10), nil))
	}
	s.take("slow", "g", messages)
}
