//go:build e2e

package e2e

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/varve-db/varve/bench/people"
	"github.com/varve-db/varve/e2e/processtest"
)

// largeCollection takes one collection through its life.
type largeCollection struct {
	*node
	b     *testing.B
	count int // imported
	live  int
}

// BenchmarkDocumentsAtScale prints the processor time and the peak of memory of each task on
// E2E_DOCUMENTS people, in a node with 1 GiB. Compare two sizes. It needs Linux.
func BenchmarkDocumentsAtScale(b *testing.B) {
	count := processtest.Number(b, "E2E_DOCUMENTS", 200_000)
	c := &largeCollection{node: newNode(b, "--storage.memory=1GiB", "--documents.timeout=1h", "--http.read-timeout=1h"), b: b, count: count, live: count}
	c.call(http.MethodPost, "/_indexes", `[{"key":{"address.city":1,"tags":1}},{"key":{"mail":1},"unique":true}]`, nil)
	fmt.Println("| Task | Processor, µs a document | Wall, s | Peak, MiB |")
	c.measure("import", c.importAll)
	c.measure("build an index beside writes", c.build)
	c.measure("pages by id", func() { c.pages(`"sort":"-_id"`, c.live/10_000+1) })
	c.measure("a twentieth, by a scattered index", func() { c.pages(`"sort":"-score"`, max(c.live/200_000, 1)) })
	c.measure("a twentieth, by a filter", func() { c.matching(`"filter":{"score":{"$lt":5000},"active":true}`) })
	c.measure("3 pages by a sort", func() { c.pages(`"sort":"name"`, 3) })
	c.measure("aggregate", func() {
		c.call(http.MethodPost, "/_aggregate", `[{"$unwind":"$tags"},{"$group":{"_id":["$address.city","$tags"],"age":{"$avg":"$age"}}},{"$sort":{"age":1}}]`, nil)
	})
	c.measure("export", c.export)
	c.measure("migrate", c.migrate)
	c.measure("update all", func() { c.change("/_update", `"filter":{}`, `,"update":{"$inc":{"score":1}}`) })
	c.measure("delete a quarter", func() { c.live -= c.change("/_delete", `"filter":{"active":false}`, "") })
	c.measure("verify", c.verify)
	c.measure("expire half", c.expire)
	c.measure("drop", func() { c.call(http.MethodDelete, "", "", nil) })
}

// measure also counts the compactions that a task leaves behind.
func (c *largeCollection) measure(task string, run func()) {
	pid := c.Pid()
	mustWork(c.b, os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", pid), []byte("5"), 0)) // resets the peak
	before, began := treeTime(c.b, pid), time.Now()
	run()
	took := time.Since(began)
	for last := -time.Hour; treeTime(c.b, pid)-last > 20*time.Millisecond; time.Sleep(time.Second) {
		last = treeTime(c.b, pid)
	}
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	mustWork(c.b, err)
	peak, err := strconv.Atoi(string(regexp.MustCompile(`VmHWM:\s*(\d+)`).FindSubmatch(status)[1]))
	mustWork(c.b, err)
	fmt.Printf("| %s | %.2f | %.1f | %d |\n", task, float64((treeTime(c.b, pid)-before).Microseconds())/float64(c.count), took.Seconds(), peak>>10)
}

func (c *largeCollection) call(method, path, body string, answer any) {
	r, err := sendBy(http.DefaultClient, method, c.url+peoplePath+path, "", []byte(body))
	if mustWork(c.b, err); r.status/100 != 2 {
		c.b.Fatalf("%s %s: %s", method, path, r.body)
	}
	if answer != nil {
		unmarshal(c.b, r.body, answer)
	}
}

func (c *largeCollection) importAll() {
	r, err := sendBy(http.DefaultClient, http.MethodPost, c.url+peoplePath+"/_import", "", peopleLines(c.count))
	mustWork(c.b, err)
	r.want(c.b, "import", http.StatusOK)
}

func (c *largeCollection) build() {
	var writer sync.WaitGroup
	writer.Go(func() {
		for i := range c.count / 1000 {
			r, err := send(http.MethodPost, c.url+peoplePath, "", people.AppendJSON(nil, c.count+i))
			if err != nil || r.status != http.StatusCreated {
				c.b.Errorf("insert beside a build: %v %s", err, r.body)
				return
			}
		}
	})
	defer writer.Wait()
	c.call(http.MethodPost, "/_indexes", `{"key":{"score":1}}`, nil)
	c.live += c.count / 1000
}

func (c *largeCollection) pages(parameters string, most int) {
	found, cursor := 0, ""
	for range most {
		var page struct {
			Documents []struct{}
			Cursor    string
		}
		c.call(http.MethodPost, "/_find", fmt.Sprintf(`{%s,"projection":"_id","limit":10000,"cursor":%q}`, parameters, cursor), &page)
		if found, cursor = found+len(page.Documents), page.Cursor; cursor == "" {
			break
		}
	}
	c.wantCount("pages", found, min(c.live, most*10_000))
}

func (c *largeCollection) export() {
	response, err := http.Get(c.url + peoplePath + "/_export")
	mustWork(c.b, err)
	defer response.Body.Close()
	var lines lineCounter
	_, err = io.Copy(&lines, response.Body)
	mustWork(c.b, err)
	c.wantCount("export", int(lines), c.live)
}

type lineCounter int

func (n *lineCounter) Write(p []byte) (int, error) {
	*n += lineCounter(bytes.Count(p, []byte("\n")))
	return len(p), nil
}

// migrate gives half of the documents a date that is long over.
func (c *largeCollection) migrate() {
	c.call(http.MethodPut, "/_schema", `{"migration":[{"$set":{"seen":{"$cond":[{"$lt":["$age",53]},{"$toDate":0.0},null]}}}]}`, nil)
	var info struct {
		Migration struct {
			Running   bool
			Rewritten int
		}
	}
	for c.call(http.MethodGet, "/_info", "", &info); info.Migration.Running; c.call(http.MethodGet, "/_info", "", &info) {
		time.Sleep(time.Second)
	}
	c.wantCount("migration", info.Migration.Rewritten, c.live)
}

func (c *largeCollection) change(path, filter, update string) int {
	want := c.matching(filter)
	var result struct{ Modified, Deleted int }
	c.call(http.MethodPost, path, `{"many":true,`+filter+update+`}`, &result)
	c.wantCount(path, result.Modified+result.Deleted, want)
	return want
}

func (c *largeCollection) matching(fields string) int {
	var result struct{ Count int }
	c.call(http.MethodPost, "/_count", "{"+fields+"}", &result)
	return result.Count
}

func (c *largeCollection) verify() {
	var result struct {
		Documents int
		Problems  []string
	}
	if c.call(http.MethodGet, "/_verify", "", &result); len(result.Problems) > 0 {
		c.b.Fatal(result.Problems)
	}
	c.wantCount("verify", result.Documents, c.live)
}

func (c *largeCollection) expire() {
	c.live = c.matching(`"filter":{"seen":null}`)
	c.call(http.MethodPost, "/_indexes", `{"key":{"seen":1},"expireAfterSeconds":1}`, nil)
	for c.matching("") > c.live {
		time.Sleep(time.Second)
	}
	c.wantCount("after the expiry", c.matching(""), c.live)
}

func (c *largeCollection) wantCount(what string, got, want int) {
	if got != want {
		c.b.Fatalf("%s: %d documents, want %d", what, got, want)
	}
}
