package main

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/klauspost/compress/snappy"

	"github.com/varve-db/varve/bench"
)

// weekRun asks the rules of kube-prometheus and the dashboards of the Kubernetes mixin about
// weekHistory. One server runs at a time, so that each has the whole memory. The folder has:
//
//	end                the end of the history
//	SERVER/data        the server's folder
//	SERVER/memory      what the server took; it exists once the data is complete
//	SERVER/HASH        a weekReply for each question
//
// A later run on the same folder loads nothing again, and asks a peer only new questions.
type weekRun struct {
	dir       string
	history   history
	end       time.Time
	timeout   time.Duration
	questions []question
}

// weekReply is one server's result for one question.
type weekReply struct {
	Asked asked
	Body  []byte // compressed
}

// measureWeek prints Varve's failures first, and then the worst ratios.
func measureWeek(ctx context.Context, o options, servers []*running) (setReport, error) {
	r := setReport{Set: "week", ByCPU: true}
	w, err := openWeek(ctx, o.queries, cmp.Or(o.queries.keep, filepath.Dir(servers[0].dir)))
	if err != nil {
		return r, err
	}
	var active int
	r.Series, active, r.Samples = w.history.size()
	fmt.Fprintf(os.Stderr, "week: %d series, %d active, %d samples, %d questions\n", r.Series, active, r.Samples, len(w.questions))
	for _, s := range servers {
		own := &running{server: s.server, dir: filepath.Join(w.dir, s.name, "data"), memory: s.memory} // which the caller does not remove
		if err := w.measure(ctx, own); err != nil {
			return r, fmt.Errorf("%s: %w", s.name, err)
		}
		r.Memory = append(r.Memory, own.memory)
	}
	for _, q := range w.questions {
		one, err := w.outcomeOf(q, servers)
		if err != nil {
			return r, fmt.Errorf("compare %s: %w", q.title, err)
		}
		r.Outcomes = append(r.Outcomes, one)
	}
	slices.SortStableFunc(r.Outcomes, func(a, b outcome) int { return cmp.Compare(b.badness(), a.badness()) })
	r.Notes = append(weekSummary(r.Outcomes), fmt.Sprintf("%d series are active. Varve's data is sealed. %s", active, weekDensity))
	return r, nil
}

func openWeek(ctx context.Context, o queryOptions, dir string) (*weekRun, error) {
	path, err := publicRules(ctx)
	if err != nil {
		return nil, err
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	rules, err := weekRules(text)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	questions, read, err := inViews(append(rules, weekPanels()...))
	if err != nil {
		return nil, err
	}
	w := &weekRun{history: weekHistory(o.scaled(weekServices), read), end: historyEnd(), timeout: o.budget, questions: o.chosen(questions)}
	series, _, samples := w.history.size()
	w.dir = filepath.Join(dir, fmt.Sprintf("week-%d-%d", series, samples)) // another scale or model has another folder
	err = readKept(filepath.Join(w.dir, "end"), &w.end)
	if errors.Is(err, os.ErrNotExist) {
		err = writeKept(filepath.Join(w.dir, "end"), w.end)
	}
	return w, err
}

// measure runs one server, and keeps its replies.
func (w *weekRun) measure(ctx context.Context, s *running) (err error) {
	defer func() {
		if s.process != nil {
			s.process.kill()
		}
	}()
	questions := slices.DeleteFunc(slices.Clone(w.questions), func(q question) bool {
		_, err := os.Stat(w.replyPath(s, q))
		return err == nil && s.name != "varve"
	})
	account := filepath.Join(w.dir, s.name, "memory")
	if err = readKept(account, &s.memory); errors.Is(err, os.ErrNotExist) {
		if err = w.load(ctx, s); err == nil {
			err = writeKept(account, s.memory)
		}
	}
	if err != nil || len(questions) == 0 {
		return err
	}
	params := url.Values{"timeout": {fmt.Sprint(w.timeout.Seconds())}}
	maps.Copy(params, s.params)
	s.params = params
	s.memory.Asking = 0
	for i, q := range questions {
		r, err := w.ask(ctx, s, q)
		if err != nil {
			return err
		}
		fmt.Fprintf(os.Stderr, "%s, %d of %d: %s: %s ms %.150s\n", s.name, i+1, len(questions), q.title, millis(r.CPU), r.Error)
	}
	return writeKept(account, s.memory)
}

// start turns Varve's copies of months off. The days of a real cluster are too dense for them.
func (w *weekRun) start(ctx context.Context, s *running) error {
	flags := w.history.flags(s)
	if s.isVarve() {
		flags = append(flags, "--storage.month-copies=false")
	}
	return s.open(ctx, flags...)
}

func (w *weekRun) load(ctx context.Context, s *running) error {
	const saved = 6 // seconds after which VictoriaMetrics has everything on disk
	discard([]*running{s})
	if err := w.start(ctx, s); err != nil {
		return err
	}
	began := time.Now()
	if err := s.sendHistory(ctx, w.history, w.end); err != nil {
		return err
	}
	if err := s.seal(ctx); err != nil {
		return err
	}
	if err := settle(ctx, []*running{s}, saved); err != nil {
		return err
	}
	peak := s.memory.Loading
	err := s.endLoading(ctx)
	s.memory.Loading = max(peak, s.memory.Loading)
	s.memory.Load.Seconds = time.Since(began).Seconds()
	return err
}

// ask starts the server if it does not run: a query may have taken all memory.
func (w *weekRun) ask(ctx context.Context, s *running, q question) (asked, error) {
	if s.process == nil {
		if err := w.start(ctx, s); err != nil {
			return asked{}, err
		}
		if err := settle(ctx, []*running{s}, 2); err != nil {
			return asked{}, err
		}
	}
	// One garbage collection outweighs a short query, so the cheaper of two turns counts.
	const turn, shortMillis = 20 * time.Millisecond, 100
	r := s.askBriefly(ctx, q, w.end, turn)
	if r.Error == "" && r.Median < shortMillis {
		if again := s.askBriefly(ctx, q, w.end, turn); again.CPU < r.CPU {
			again.FirstCPU = r.FirstCPU
			r = again
		}
	}
	if peak, err := bench.PeakMemory(s.process.pid()); err == nil {
		s.memory.Asking = max(s.memory.Asking, peak)
	}
	// A query can go on after its timeout.
	if r.Error != "" && (!ready(ctx, s.process.base+s.readyPath) || settle(ctx, []*running{s}, 1) != nil) {
		s.process.kill()
		s.process = nil
		r.Error = "the server ended: " + r.Error
	}
	if ctx.Err() != nil {
		return r, ctx.Err()
	}
	return r, writeKept(w.replyPath(s, q), weekReply{Asked: r, Body: snappy.Encode(nil, s.client.reply.Body())})
}

func (w *weekRun) replyPath(s *running, q question) string {
	return filepath.Join(w.dir, s.name, fmt.Sprintf("%x", sha256.Sum224(fmt.Appendln(nil, q.query, q.label, q.span, q.step, w.timeout))))
}

func (w *weekRun) outcomeOf(q question, servers []*running) (outcome, error) {
	results, answers := make([]asked, len(servers)), make([]answer, len(servers))
	for i, s := range servers {
		var reply weekReply
		if err := readKept(w.replyPath(s, q), &reply); err != nil {
			return outcome{}, err
		}
		results[i] = reply.Asked
		if reply.Asked.Error != "" {
			continue
		}
		body, err := snappy.Decode(nil, reply.Body)
		if err == nil {
			answers[i], err = readReply(q, body)
		}
		if err != nil {
			results[i] = asked{Server: s.name, Error: err.Error()}
		}
		results[i].Series = answers[i].series()
	}
	compareAll(servers, results, answers)
	if q.kind == labelValues { // the API allows values from outside the range
		for i := range results {
			results[i].Answer.Extra = 0
		}
	}
	q.set = "week"
	return outcomeByCPU(q, results), nil
}

func (o outcome) badness() float64 {
	if own := o.of("varve"); own.Error != "" || !own.Answer.equal() {
		return math.Inf(1)
	}
	return o.CPURatio
}

// weekSummary returns a line for each range. The outcomes are sorted.
func weekSummary(outcomes []outcome) (lines []string) {
	for _, view := range []string{"instant", "1h", "24h", "7d"} {
		var ratios []float64
		var own, peer float64
		for _, o := range outcomes {
			if o.Peer != "" && strings.HasSuffix(o.Title, ", "+view) {
				ratios = append(ratios, o.CPURatio)
				own += o.of("varve").CPU
				peer += o.of(o.Peer).CPU
			}
		}
		if ratios != nil {
			lines = append(lines, fmt.Sprintf("%s: Varve and a peer answered %d queries. The median ratio is %.2f. Varve took %.1f s, and the faster peers %.1f s.",
				view, len(ratios), ratios[len(ratios)/2], own/1000, peer/1000))
		}
	}
	return lines
}

func readKept(path string, into any) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, into)
}

func writeKept(path string, v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path+".new", text, 0o644)); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}
