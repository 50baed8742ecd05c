//go:build e2e

package e2e

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/valyala/fasthttp"
	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/varve-db/varve/bench/people"
	"github.com/varve-db/varve/e2e/processtest"
)

// documentServer is one side of the comparison. Its functions prepare requests, and return what
// sends them, so that the client's own work is not timed.
type documentServer struct {
	name string
	pid  int
	// load returns the bulk insert into an empty collection with indexes.
	load func() func()
	// settle does the work that the insert has put off.
	settle func()
	find   func(q peopleQuery) func() (documents int)
}

// peopleQuery is one question as a filter, and as the document that jsonb has to contain.
type peopleQuery struct{ filter, contained string }

func byCityAndTag(city, tag string) peopleQuery {
	return peopleQuery{
		fmt.Sprintf(`{"address.city":%q,"tags":%q}`, city, tag),
		fmt.Sprintf(`{"address":{"city":%q},"tags":[%q]}`, city, tag),
	}
}

const peopleIndexes = `[{"key":{"address.city":1,"tags":1}},{"key":{"mail":1}}]`

func postgresServer(b *testing.B, lines []byte) documentServer {
	p := startPostgres(b)
	var rows []byte
	for id, line := range slices.Collect(bytes.Lines(lines)) {
		rows = fmt.Appendf(rows, "%d\t%s", id, line)
	}
	messages := copyMessages("COPY people FROM STDIN", rows)
	return documentServer{
		name: "PostgreSQL", pid: p.pid,
		load: func() func() {
			p.run("DEALLOCATE ALL; DROP TABLE IF EXISTS people; CREATE TABLE people (id bigint PRIMARY KEY, doc jsonb);" +
				"CREATE INDEX ON people USING gin (doc jsonb_path_ops); PREPARE find (jsonb) AS SELECT doc FROM people WHERE doc @> $1")
			return func() { p.exchange(messages) }
		},
		settle: func() { p.run("VACUUM ANALYZE people"); p.run("CHECKPOINT") },
		find: func(q peopleQuery) func() int {
			messages := executeMessages("find", q.contained)
			return func() int { return p.exchange(messages) }
		},
	}
}

// varveServer returns what both doors share. Each round begins with an empty folder.
func varveServer(b *testing.B, name string, s *documentServer, more ...string) (renew func() *node) {
	n := newNode(b, append(more, "--storage.memory=4GiB")...) // an eighth is the cache
	s.name = name
	s.settle = func() {
		for last := -time.Hour; treeTime(b, s.pid)-last > 20*time.Millisecond; time.Sleep(time.Second) {
			last = treeTime(b, s.pid)
		}
	}
	return func() *node {
		n.Kill()
		mustWork(b, os.RemoveAll(n.Folder))
		n.restart()
		s.pid = n.Pid()
		n.post(peoplePath+"/_indexes", "", []byte(peopleIndexes)).want(b, "create indexes", 201)
		return n
	}
}

func httpServer(b *testing.B, lines []byte) *documentServer {
	s := &documentServer{}
	renew := varveServer(b, "Varve, HTTP", s)
	var host *fasthttp.HostClient
	var response fasthttp.Response
	s.load = func() func() {
		n := renew()
		host = &fasthttp.HostClient{Addr: n.HTTP}
		return func() { mustWork(b, postLong(host, peoplePath+"/_import", lines, &response)) }
	}
	s.find = func(q peopleQuery) func() int {
		body := []byte(`{"limit":10000,"filter":` + q.filter + `}`)
		return func() int {
			mustWork(b, postLong(host, peoplePath+"/_find", body, &response))
			return bytes.Count(response.Body(), []byte(`"_id"`))
		}
	}
	return s
}

func postLong(host *fasthttp.HostClient, path string, body []byte, response *fasthttp.Response) error {
	request := fasthttp.AcquireRequest()
	defer fasthttp.ReleaseRequest(request)
	request.Header.SetMethod(fasthttp.MethodPost)
	request.SetRequestURI("http://" + host.Addr + path)
	request.SetBodyRaw(body)
	if err := host.Do(request, response); err != nil || response.StatusCode() == fasthttp.StatusOK {
		return err
	}
	return fmt.Errorf("%s: %s", path, response.Body())
}

func mongoServer(b *testing.B, lines []byte) *documentServer {
	s, address := &documentServer{}, processtest.FreeAddress(b)
	renew := varveServer(b, "Varve, MongoDB's protocol", s, "--mongo.listen="+address)
	parse := func(text []byte) (doc bson.Raw) {
		mustWork(b, bson.UnmarshalExtJSON(text, false, &doc))
		return doc
	}
	var inserts [][]byte
	for batch := range slices.Chunk(slices.Collect(bytes.Lines(lines)), 10_000) {
		section := []byte("documents\x00")
		for _, line := range batch {
			section = append(section, parse(line)...)
		}
		size := binary.LittleEndian.AppendUint32([]byte{1}, uint32(4+len(section)))
		inserts = append(inserts, mongoMessage(parse([]byte(`{"insert":"people","$db":"default"}`)), size, section))
	}
	c := &mongoConnection{t: b}
	s.load = func() func() {
		renew()
		c.dial(address)
		return func() {
			for _, message := range inserts {
				c.exchange(message)
			}
		}
	}
	s.find = func(q peopleQuery) func() int {
		message := mongoMessage(parse([]byte(`{"find":"people","filter":` + q.filter + `,"batchSize":10000,"$db":"default"}`)))
		return func() int { return bytes.Count(c.exchange(message), []byte("_id\x00")) }
	}
	return s
}

// mongoMessage returns an OP_MSG with a command, and the bytes of further sections.
func mongoMessage(command bson.Raw, more ...[]byte) []byte {
	const opMsg = 2013
	message := slices.Concat(append([][]byte{make([]byte, 21), command}, more...)...)
	binary.LittleEndian.PutUint32(message, uint32(len(message)))
	binary.LittleEndian.PutUint32(message[12:], opMsg)
	return message
}

type mongoConnection struct {
	t     testing.TB
	out   net.Conn
	in    *bufio.Reader
	reply []byte
}

func (c *mongoConnection) dial(address string) {
	out, err := net.Dial("tcp", address)
	mustWork(c.t, err)
	c.t.Cleanup(func() { _ = out.Close() })
	c.out, c.in = out, bufio.NewReaderSize(out, 64<<10)
}

func (c *mongoConnection) exchange(message []byte) bson.Raw {
	_, err := c.out.Write(message)
	mustWork(c.t, err)
	header, err := c.in.Peek(4)
	mustWork(c.t, err)
	size := int(binary.LittleEndian.Uint32(header))
	c.reply = slices.Grow(c.reply[:0], size)[:size]
	_, err = io.ReadFull(c.in, c.reply)
	mustWork(c.t, err)
	body := bson.Raw(c.reply[21:])
	if ok, _ := body.Lookup("ok").AsInt64OK(); ok != 1 || body.Lookup("writeErrors").Type != 0 {
		c.t.Fatalf("the command failed: %s", body)
	}
	return body
}

// treeTime returns the processor time of a process and its children, ended ones included.
func treeTime(t testing.TB, pid int) (sum time.Duration) {
	const tick = 10 * time.Millisecond
	files, err := filepath.Glob("/proc/[0-9]*/stat")
	mustWork(t, err)
	for _, file := range files {
		text, _ := os.ReadFile(file) // it may have ended
		fields := strings.Fields(string(text[bytes.LastIndexByte(text, ')')+1:]))
		if len(fields) > 15 && (file == fmt.Sprintf("/proc/%d/stat", pid) || fields[1] == strconv.Itoa(pid)) {
			for _, field := range fields[11:15] {
				ticks, _ := strconv.Atoi(field)
				sum += time.Duration(ticks) * tick
			}
		}
	}
	return sum
}

// timings has the rounds of each task on each server.
type timings struct {
	tasks           []string
	wall, processor map[[2]string][]time.Duration
}

func (m *timings) record(task string, s *documentServer, count int, processor, wall time.Duration) {
	key := [2]string{task, s.name}
	m.wall[key] = append(m.wall[key], wall/time.Duration(count))
	m.processor[key] = append(m.processor[key], processor/time.Duration(count))
	if !slices.Contains(m.tasks, task) {
		m.tasks = append(m.tasks, task)
	}
}

func (m *timings) load(b *testing.B, s *documentServer, count int) {
	load := s.load()
	before, began := treeTime(b, s.pid), time.Now()
	load()
	took := time.Since(began)
	m.record("insert", s, count, treeTime(b, s.pid)-before, took)
	s.settle()
	m.record("insert, with the work put off", s, count, treeTime(b, s.pid)-before, took)
}

// find sends a quarter of the queries to fill the caches. Then the servers take turns, twenty times.
func (m *timings) find(b *testing.B, task string, servers []*documentServer, queries []peopleQuery) {
	requests, found := make([][]func() int, len(servers)), make([]int, len(servers))
	before, wall := make([]time.Duration, len(servers)), make([]time.Duration, len(servers))
	for i, s := range servers {
		for n, q := range queries {
			if requests[i] = append(requests[i], s.find(q)); n < len(queries)/4 {
				requests[i][n]()
			}
		}
	}
	for i, s := range servers {
		before[i] = treeTime(b, s.pid)
	}
	const turns = 20
	for turn := range turns {
		for i := range servers {
			began := time.Now()
			for _, request := range requests[i][turn*len(queries)/turns : (turn+1)*len(queries)/turns] {
				found[i] += request()
			}
			wall[i] += time.Since(began)
		}
	}
	for i, s := range servers {
		if found[i] != found[0] || found[i] == 0 {
			b.Fatalf("%s: %s returns %d documents, PostgreSQL %d", task, s.name, found[i], found[0])
		}
		m.record(fmt.Sprintf("%s (%d found)", task, found[i]/len(queries)), s, len(queries), treeTime(b, s.pid)-before[i], wall[i])
	}
}

func (m *timings) print(servers []*documentServer) {
	median := func(all []time.Duration) float64 {
		return float64(slices.Sorted(slices.Values(all))[len(all)/2]) / float64(time.Microsecond)
	}
	fmt.Println("| Task | Server | Processor, µs | Wall, µs | Processor / PostgreSQL | Wall / PostgreSQL |")
	for _, task := range m.tasks {
		peer := [2]string{task, servers[0].name}
		for _, s := range servers {
			key := [2]string{task, s.name}
			processor, wall := median(m.processor[key]), median(m.wall[key])
			fmt.Printf("| %s | %s | %.1f | %.1f | %.2f | %.2f |\n", task, s.name, processor, wall, processor/median(m.processor[peer]), wall/median(m.wall[peer]))
		}
	}
}

// BenchmarkDocumentsBesidePostgres loads E2E_DOCUMENTS people into each server in turn and finds
// them by index with one client, in E2E_ROUNDS rounds. All servers must return as many documents.
func BenchmarkDocumentsBesidePostgres(b *testing.B) {
	count := processtest.Number(b, "E2E_DOCUMENTS", 200_000)
	lines := peopleLines(count)
	peer := postgresServer(b, lines)
	servers := []*documentServer{&peer, httpServer(b, lines), mongoServer(b, lines)}
	finds := []struct {
		task  string
		count int
		query func(i int) peopleQuery
	}{
		{"find by mail", 10_000, func(i int) peopleQuery {
			filter := fmt.Sprintf(`{"mail":%q}`, people.Mail(i*7919%count))
			return peopleQuery{filter, filter}
		}},
		{"find by city and tag", 1000, func(i int) peopleQuery { return byCityAndTag(people.City(50+i%50), people.Tag(i/50%people.Tags)) }},
		{"find premium users in New York", 60, func(int) peopleQuery { return byCityAndTag("New York", "premium") }},
	}
	m := timings{wall: map[[2]string][]time.Duration{}, processor: map[[2]string][]time.Duration{}}
	for range processtest.Number(b, "E2E_ROUNDS", 3) {
		for _, s := range servers {
			m.load(b, s, count)
		}
		for _, f := range finds {
			queries := make([]peopleQuery, f.count)
			for i := range queries {
				queries[i] = f.query(i)
			}
			m.find(b, f.task, servers, queries)
		}
	}
	m.print(servers)
}
