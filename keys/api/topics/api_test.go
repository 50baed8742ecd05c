package topics

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/valyala/fasthttp"
	"golang.org/x/text/encoding/unicode"

	"github.com/varve-db/varve/api"
	budget "github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/internal/sse"
	"github.com/varve-db/varve/keys/api/redis"
	"github.com/varve-db/varve/keys/persist"
	"github.com/varve-db/varve/keys/pubsub"
	"github.com/varve-db/varve/keys/resp/resptest"
	"github.com/varve-db/varve/kv/memkv"
)

// fixture is a Handler on a port, beside a Redis client of the same engine.
type fixture struct {
	*Handler
	t     testing.TB
	url   string
	redis *resptest.Conn
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func listen(t testing.TB) net.Listener {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	return listener
}

// start returns a door with a clock that stands still, so that IDs are known.
func start(t testing.TB, options Options) *fixture {
	return startWith(t, options, persist.Options{Now: func() time.Time { return time.UnixMilli(1000) }})
}

func startWith(t testing.TB, options Options, spaces persist.Options) *fixture {
	set, err := persist.Open(memkv.New(memkv.Options{}), spaces)
	must(t, err)
	server, streams, web, resp := redis.New(set, redis.Options{}), sse.New(sse.Options{Heartbeat: time.Hour}), listen(t), listen(t)
	engine := func(context.Context) (pubsub.Engine, error) { return pubsub.Engine{Server: server, Set: set}, nil }
	h := New(pubsub.New(engine, pubsub.Options{Memory: options.Memory}), streams, options)
	front := &fasthttp.Server{Handler: router(h.Routes(nil)), StreamRequestBody: true}
	ctx := t.Context() // a testing.F refuses this call once its target runs
	var running sync.WaitGroup
	running.Go(func() { _ = front.Serve(web) })
	running.Go(func() {
		if conn, err := resp.Accept(); err == nil {
			server.ServeConn(ctx, conn)
		}
	})
	t.Cleanup(func() {
		h.Stop()
		streams.Close()
		_ = web.Close()
		server.Close()
		running.Wait()
		must(t, set.Close())
	})
	return &fixture{h, t, "http://" + web.Addr().String() + "/kv/topics", resptest.Dial(t, resp.Addr().String())}
}

func router(routes []api.Route) fasthttp.RequestHandler {
	names := strings.NewReplacer("{topic}", "(?P<topic>[^/]+)", "{group}", "(?P<group>[^/]+)", "{id}", "(?P<id>[^/]+)")
	return func(ctx *fasthttp.RequestCtx) {
		for _, r := range routes {
			pattern := regexp.MustCompile("^" + names.Replace(r.Path) + "$")
			found := pattern.FindSubmatch(ctx.URI().PathOriginal())
			if found == nil || r.Methods[0] != string(ctx.Method()) {
				continue
			}
			for i, segment := range found[1:] {
				name, _ := url.PathUnescape(string(segment))
				ctx.SetUserValue(pattern.SubexpNames()[i+1], name)
			}
			r.Handle(ctx)
			return
		}
		ctx.NotFound()
	}
}

// do sends "METHOD path body", and returns "status body".
func (d *fixture) do(request string) string {
	parts := append(strings.SplitN(request, " ", 3), "")
	r, err := http.NewRequest(parts[0], d.url+parts[1], strings.NewReader(parts[2]))
	if err != nil {
		return err.Error()
	}
	r.Close = true
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body)
	return strings.TrimSpace(response.Status[:4] + string(body))
}

// script runs lines of "request -> answer", where ... in the answer matches anything.
func (d *fixture) script(lines string) {
	d.t.Helper()
	for line := range strings.SplitSeq(lines, "\n") {
		request, want, _ := strings.Cut(strings.TrimSpace(line), " -> ")
		pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta(want), `\.\.\.`, ".*") + "$"
		if got := d.do(request); !regexp.MustCompile(pattern).MatchString(got) {
			d.t.Fatalf("%.100s:\n got %.500s\nwant %s", request, got, want)
		}
	}
}

// events opens a stream. expect checks its next event, whose lines are joined by spaces.
func (d *fixture) events(path, lastID string) (expect func(want string), leave func()) {
	ctx, leave := context.WithTimeout(d.t.Context(), time.Minute)
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, d.url+path, nil)
	must(d.t, err)
	r.Header = http.Header{"Accept": {eventStream}, "Last-Event-Id": {lastID}}
	response, err := http.DefaultClient.Do(r)
	must(d.t, err)
	d.t.Cleanup(func() { _ = response.Body.Close() })
	lines := bufio.NewScanner(response.Body)
	return func(want string) {
		d.t.Helper()
		var event []string
		for lines.Scan() && (lines.Text() != "" || len(event) == 0) {
			if text := lines.Text(); text != "" && text != ":" {
				event = append(event, text)
			}
		}
		if got := strings.Join(event, " "); !strings.HasPrefix(got, want) || want == "" && (got != "" || ctx.Err() != nil) {
			d.t.Fatalf("got the event %q, want %q", got, want)
		}
	}, leave
}

func (d *fixture) await(what string, done func() bool) {
	d.t.Helper()
	for began := time.Now(); !done(); time.Sleep(time.Millisecond) {
		if time.Since(began) > time.Minute {
			d.t.Fatal("not yet: " + what)
		}
	}
}

func TestTheLifeOfATopic(t *testing.T) {
	start(t, Options{}).script(`GET  -> 200 {"topics":[]}
		GET /t -> 404 ...there is no topic...
		PUT /t {"max_deliveries":2,"max_age":"1h"} -> 201 {"max_age":"1h","ack_timeout":"30s","max_deliveries":2,"dead_letter":"t.dead"}
		PUT /t -> 200 {"max_age":"1h",...
		POST /t/messages <first> -> 201 {"id":"1000-0"}
		POST /t/batch {"messages":[{"data64":"AP8="},{"data":"","fields":{"a":"b"}}]} -> 201 {"ids":["1000-1","1000-2"]}
		GET /t/messages?limit=2 -> 200 {"messages":[{"id":"1000-0","data":"<first>"},{"id":"1000-1","data64":"AP8="}],"next":"1000-1"}
		GET /t/messages?after=1000-1 -> 200 {"messages":[{"id":"1000-2","data":"","fields":{"a":"b"}}],"next":"1000-2"}
		GET /t/messages?after=end -> 200 {"messages":[],"next":"1000-2"}
		GET /t/messages?after=end&back=1 -> 200 {"messages":[{"id":"1000-2","data":"","fields":{"a":"b"}}],"next":"1000-2"}
		GET /t/messages?after=1000-1&back=9&limit=1 -> 200 {"messages":[{"id":"1000-0","data":"<first>"}],"next":"1000-0"}
		GET /t/messages?back=-1 -> 400 ...use 1 to 1000...
		GET /t/groups/g/messages -> 404 ...has no group...
		PUT /t/groups/g -> 201 {"created":true}
		PUT /t/groups/g {"after":"end"} -> 200 {"created":false}
		PUT /t/groups/late {"after":"end"} -> 201 ...
		GET /t/groups/g/messages?limit=2 -> 200 {"messages":[{"id":"1000-0",...,"deliveries":1},{"id":"1000-1",...}]}
		POST /t/groups/g/ack {"ids":["1000-1","1000-2"]} -> 200 {"acked":1}
		GET /t -> 200 {"name":"t",...,"length":3,...,"groups":[{"name":"g","last_delivered":"1000-1","lag":1,"pending":1},{"name":"late",...,"lag":0,"pending":0}]}
		GET /t/groups/g -> 200 ..."consumers":[{"name":"http","pending":1,...}],"oldest_pending":[{"id":"1000-0","consumer":"http","deliveries":1,"due":"1970-01-01T00:00:31Z"}]}
		POST /t/groups/g/nack {"ids":["1000-0"],"delay":"1ms"} -> 200 {"nacked":1}
		GET /t/groups/g/messages -> 200 {"messages":[{"id":"1000-2",...}]}
		GET /t/groups/g/messages -> 200 {"messages":[]}
		POST /t/groups/g/nack {"ids":["1000-2"]} -> 200 {"nacked":1}
		GET /t/groups/g/messages -> 200 {"messages":[{"id":"1000-2",...,"deliveries":2}]}
		POST /t/groups/g/nack {"ids":["1000-2"],"delay":"1h"} -> 200 {"nacked":1}
		GET /t.dead/messages -> 200 ..."fields":{"a":"b","dead_deliveries":"2","dead_group":"g","dead_id":"1000-2","dead_topic":"t"}...
		GET /t -> 200 ...,"dead_letters":1}
		GET ?prefix=t. -> 200 {"topics":[{"name":"t.dead",...,"groups":[]}]}
		POST /a%2Fb%20c/messages x -> 201 ...
		GET ?limit=1 -> 200 {"topics":[{"name":"a/b c",...}],"next":"~...
		GET ?after=a%2Fb+c -> 200 {"topics":[{"name":"t",...},{"name":"t.dead",...}]}
		DELETE /t/groups/g -> 204
		GET /t/groups/g -> 404 ...
		DELETE /t -> 204
		DELETE /t -> 204
		GET /t/messages -> 404 ...`)
}

func TestADeadLetterIsRevivedOrRemovedOnce(t *testing.T) {
	start(t, Options{}).script(`PUT /t {"max_deliveries":1} -> 201 ...
		PUT /t/groups/g -> 201 ...
		POST /t/batch {"messages":[{"data":"a"},{"data":"b"}]} -> 201 ...
		GET /t/groups/g/messages -> 200 ...
		POST /t/groups/g/nack {"ids":["1000-0","1000-1"]} -> 200 {"nacked":2}
		POST /t/messages/1000-0/revive -> 409 ...no dead letter...
		POST /t.dead/messages/1000/revive -> 400 ...not the id of a message...
		POST /t.dead/messages/1000-0/revive -> 201 {"id":"1000-2","topic":"t"}
		POST /t.dead/messages/1000-0/revive -> 404 ...has no such message...
		GET /t/groups/g/messages -> 200 {"messages":[{"id":"1000-2","data":"a","deliveries":1}]}
		GET /t -> 200 ...,"dead_letters":1}
		DELETE /t.dead/messages/1000-1 -> 204
		DELETE /t.dead/messages/1000-1 -> 204
		GET /t.dead/messages -> 200 {"messages":[],...
		GET /t -> 200 ..."length":3,...`)
}

func TestRefusals(t *testing.T) {
	d := start(t, Options{MessageBytesMax: 8})
	d.redis.Do("SET", "text", "x")
	d.redis.Do("XADD", "spent", "18446744073709551615-0", "f", "v")
	d.script(`PUT /t {"max_lenght":1} -> 400 ...unknown field...the fields are max_length, max_age...
		PUT /t {"max_length":-1} -> 400 ...
		PUT /t {"ack_timeout":"0s"} -> 400 ...1ms or more...
		PUT /t {"ack_timeout":"soon"} -> 400 ...use a duration...
		PUT /t {"max_age":"101y"} -> 400 ...up to 100y...
		PUT /t {"dead_letter":"d"} -> 400 ...dead_letter needs max_deliveries...
		PUT /t {"dead_letter":"t","max_deliveries":1} -> 400 ...the topic itself...
		PUT /t {}{} -> 400 ...more follows...
		PUT /%ff -> 400 ...no name for a topic...
		POST /t/messages 123456789 -> 413 ...the limit is 8...
		POST /t/batch {"messages":[{"data":"ok"},{"data":"123456789"}]} -> 413 ...message 1 has 9 bytes...
		POST /t/batch {"messages":[{"data":"ok"},{}]} -> 400 ...message 1: it has none...
		POST /t/batch {"messages":[{"data64":"?"}]} -> 400 ...message 0...
		POST /t/batch {"messages":[{"fields64":[["YQ=="]]}]} -> 400 ...pairs...
		POST /t/batch {"messages":[` + strings.Repeat("{},", batchMax) + `{}]} -> 400 ...limit of 10000 messages...
		POST /t/batch {"messages":[{"data":"` + "\xe4" + `"}]} -> 400 ...not UTF-8...
		POST /t/batch -> 400 ...no messages...
		GET /t -> 404 ...
		POST /text/messages x -> 409 ...other than a stream...
		POST /spent/messages x -> 409 ...used up its IDs...
		GET /t/messages?wait=2m -> 400 ...up to 1m...
		GET /t/messages?limit=0 -> 400 ...
		GET /t/messages?after=x -> 400 ...
		POST /t/groups/g/ack {"ids":["1"]} -> 400 ...not the id...`)
	d.redis.Expect("+OK", "CONFIG", "SET", "maxmemory", "1")
	d.script("POST /t/messages x -> 507 ...")
	d.redis.Expect("+OK", "CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
	d.script("POST /t/messages x -> 409 ...has eviction allkeys-lru...")
}

func TestBodiesAsPeopleSaveThem(t *testing.T) {
	const clean = "{\"messages\":[\n{\"data\":\"grün\\r\\n\"}]}\n"
	wide, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(clean)
	must(t, err)
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, _ = io.WriteString(w, clean)
	must(t, w.Close())
	d := start(t, Options{})
	for _, body := range []string{clean, "\ufeff" + clean, strings.ReplaceAll(clean, "\n", "\r\n"), wide, packed.String()} {
		if got := d.do("POST /t/batch " + body); got[:3] != "201" {
			t.Fatalf("%q: %s", body, got)
		}
		d.script(`GET /t/messages -> 200 {"messages":[{"id":"1000-0","data":"grün\r\n"}],"next":"1000-0"}
			DELETE /t -> 204`)
	}
}

func TestOneDoorPublishesAndTheOtherAcks(t *testing.T) {
	d := start(t, Options{})
	d.script("PUT /t/groups/g -> 201 ...")
	d.redis.Send("XREADGROUP", "GROUP", "g", "c", "BLOCK", "0", "STREAMS", "t", ">")
	d.script("POST /t/messages hello -> 201 ...")
	if got := d.redis.Receive(); got != `*[*["t" *[*["1000-0" *["data" "hello"]]]]]` {
		t.Fatal(got)
	}
	d.script(`POST /t/groups/g/ack {"ids":["1000-0"]} -> 200 {"acked":1}`)
	polled := make(chan string)
	go func() { polled <- d.do("GET /t/groups/g/messages?wait=1m") }()
	d.await("the poll waits", func() bool { return d.polls.Load() == 1 })
	d.redis.Do("XADD", "t", "*", "a", "1", "a", "2", "\xff", "3")
	if got, want := <-polled, `200 {"messages":[{"id":"1000-1","fields":{"a":"1"},"fields64":[["YQ==","Mg=="],["/w==","Mw=="]],"deliveries":1}]}`; got != want {
		t.Fatal(got)
	}
	d.redis.Expect(":1", "XACK", "t", "g", "1000-1")
}

// eachWay runs a test at the leader, and at a node that relays to it.
func eachWay(t *testing.T, test func(leader, entry *fixture)) {
	t.Run("direct", func(t *testing.T) {
		d := start(t, Options{Watch: readToEnd})
		test(d, d)
	})
	t.Run("relayed", func(t *testing.T) {
		leader := start(t, Options{Watch: readToEnd})
		test(leader, start(t, Options{Watch: readToEnd, Relay: func(ctx context.Context, from *fasthttp.RequestCtx) (*http.Response, error) {
			r, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(leader.url, "/kv/topics")+string(from.RequestURI()), nil)
			if err != nil {
				return nil, err
			}
			for name, value := range from.Request.Header.All() {
				r.Header.Set(string(name), string(value))
			}
			return http.DefaultClient.Do(r)
		}}))
	})
}

// readToEnd is a Watch for clients that send one request on a connection.
func readToEnd(conn net.Conn, gone func()) (stop func()) {
	var stopped atomic.Bool
	go func() {
		if _, _ = io.Copy(io.Discard, conn); !stopped.Load() {
			gone()
		}
	}()
	return func() { stopped.Store(true) }
}

func TestAStreamGoesOnAfterItsLastEvent(t *testing.T) {
	eachWay(t, func(d, entry *fixture) {
		entry.script("GET /t/messages -> 404 ...there is no topic...")
		d.script("PUT /t {\"max_length\":2} -> 201 ...\nPOST /t/messages old -> 201 ...")
		expect, leave := entry.events("/t/messages?after=end", "")
		expect("id: 1000-0")
		d.do("POST /t/messages two\nlines")
		expect(`id: 1000-1 data: {"id":"1000-1","data":"two\nlines"}`)
		leave()
		d.do(`POST /t/batch {"messages":[{"data":"a"},{"data":"b"},{"data":"c"}]}`)
		expect, _ = entry.events("/t/messages?after=end", "1000-1")
		for _, event := range []string{"id: 1000-1", "event: missed", "id: 1000-3", "id: 1000-4"} {
			expect(event)
		}
		d.redis.Do("FLUSHALL")
		d.do("POST /t/messages after")
		expect("id: 1000-5")
		d.redis.Do("DEL", "t")
		expect("event: error")
		expect("")
	})
}

func TestAReaderOfAnEmptyTopicLearnsWhatItMissed(t *testing.T) {
	d := start(t, Options{})
	d.script(`PUT /t {"max_length":1} -> 201 ...
		GET /t/messages -> 200 {"messages":[],"next":"0-0"}`)
	expect, _ := d.events("/t/messages", "")
	expect("id: 0-0")
	d.script(`POST /t/batch {"messages":[{"data":"a"},{"data":"b"}]} -> 201 ...
		GET /t/messages?after=0-0 -> 200 {"messages":[{"id":"1000-1","data":"b"}],"next":"1000-1","missed":true}
		GET /t/messages -> 200 {"messages":[{"id":"1000-1","data":"b"}],"next":"1000-1"}`)
	expect("event: missed")
	late, _ := d.events("/t/messages", "")
	late("id: 1000-0")
	late("id: 1000-1 data")
	d.script("POST /t/messages " + strings.Repeat("x", 10<<10) + ` -> 201 ...
		GET /t/messages?after=0-0 -> 200 {"messages":[{"id":"1000-2",...}],"next":"1000-2","missed":true}`)
}

func TestAnIdleStreamEndsWhenItsNameIsTaken(t *testing.T) {
	d := start(t, Options{})
	d.script(`PUT /t {"ack_timeout":"1h"} -> 201 ...
		PUT /t/groups/g -> 201 ...
		POST /t/messages a -> 201 ...`)
	first, _ := d.events("/t/groups/g/messages?consumer=c", "")
	first("id: 1000-0")
	d.script(`POST /t/groups/g/ack {"ids":["1000-0"]} -> 200 ...`)
	d.events("/t/groups/g/messages?consumer=c", "")
	first("event: error")
}

func TestTopicsStayWithinADatabaseThatOverflows(t *testing.T) {
	d := startWith(t, Options{}, persist.Options{Policies: []persist.Policy{{Overflow: true, MaxMemory: 256 << 10}}})
	message := strings.Repeat("x", 150<<10)
	d.script("POST /t/messages " + message + " -> 201 ...\nPOST /t/messages x -> 507 ...half...")
	answer := "201"
	for i := 0; i < 5 && answer[:3] == "201"; i++ {
		answer = d.do(fmt.Sprintf("POST /t%d/messages %s", i, message))
	}
	if answer[:3] != "507" {
		t.Errorf("at three times the limit: %s", answer)
	}
}

func TestAConsumerGetsWhatItHasNotAckedFirst(t *testing.T) {
	eachWay(t, func(d, entry *fixture) {
		d.script(`PUT /t/groups/g -> 201 ...
			POST /t/batch {"messages":[{"data":"a"},{"data":"b"},{"data":"c"},{"data":"d"}]} -> 201 ...`)
		expect, _ := entry.events("/t/groups/g/messages?consumer=c&limit=2", "")
		expect("id: 1000-0")
		expect("id: 1000-1")
		d.script(`GET /t/groups/g -> 200 ..."lag":2,"pending":2...
			POST /t/groups/g/ack {"ids":["1000-0"]} -> 200 ...`)
		expect("id: 1000-2")
		// The broker has not noticed that the first stream is dead.
		again, _ := entry.events("/t/groups/g/messages?consumer=c&limit=3", "1000-2")
		again(`id: 1000-1 data: {"id":"1000-1","data":"b","deliveries":2}`)
		again("id: 1000-2")
		again("id: 1000-3")
		expect("event: error")
	})
}

func TestAConsumerThatHasLeftTakesNoMessages(t *testing.T) {
	eachWay(t, func(d, entry *fixture) {
		d.script("PUT /t/groups/g -> 201 ...")
		_, leave := entry.events("/t/groups/g/messages?consumer=c", "")
		leave()
		d.await("the stream ends", func() bool { return d.streams.Open() == 0 })
		d.script(`POST /t/messages a -> 201 ...
			GET /t/groups/g/messages -> 200 ..."deliveries":1}]}`)
	})
}

func TestAWaitingPollGetsAMessageThatTimesOut(t *testing.T) {
	d := startWith(t, Options{}, persist.Options{})
	d.script(`PUT /t {"ack_timeout":"20ms"} -> 201 ...
		PUT /t/groups/g -> 201 ...
		POST /t/messages a -> 201 ...
		GET /t/groups/g/messages -> 200 ..."deliveries":1}]}
		GET /t/groups/g/messages?wait=1m -> 200 ..."deliveries":2}]}`)
}

func TestPollsAreBoundedAndEndAtTheStop(t *testing.T) {
	d := start(t, Options{PollsMax: 1})
	d.script("PUT /t -> 201 ...")
	expect, _ := d.events("/t/messages", "")
	expect("id: 0-0")
	polled := make(chan string)
	go func() { polled <- d.do("GET /t/messages?wait=1m") }()
	d.await("the poll waits", func() bool { return d.polls.Load() == 1 })
	d.script("GET /t/messages?wait=1m -> 503 ...1 long polls wait...")
	d.Stop()
	if got := <-polled; got != `200 {"messages":[],"next":"0-0"}` {
		t.Error(got)
	}
	expect("")
}

func TestBatchesAreBoundedByBytes(t *testing.T) {
	shared := budget.New(8<<20, budget.Options{})
	d := start(t, Options{Memory: shared.Use("topics")})
	for _, size := range []int{100 << 10, 100 << 10, 1 << 20, 1} {
		d.script("POST /t/messages " + strings.Repeat("x", size) + " -> 201 ...")
	}
	for range 2 {
		d.script(`POST /t/batch {"messages":[` + strings.Repeat(`{"data":"small"},`, 59) + `{"data":"small"}]} -> 201 ...`)
	}
	for after, want := range map[string]int{"start": 2, "1000-1": 1, "1000-2": pageDefault} {
		for range 3 { // more than the budget, unless each answer gives its memory back
			var page pollAnswer
			if must(t, json.Unmarshal([]byte(d.do("GET /t/messages?after=" + after)[4:]), &page)); len(page.Messages) != want {
				t.Fatalf("after %s: %d messages", after, len(page.Messages))
			}
		}
	}
}
