//go:build e2e

package storm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/anishathalye/porcupine"
)

// registers are a few keys that all clients read, write and delete, with conditions and without.
// Their histories have to be linearizable.
type registers struct {
	width int // keys in use at a time
	size  int // of a value
	ask   func(ctx context.Context, n *node, q request) (response, error)

	mu      sync.Mutex
	first   int // keys below it are given up, so that their histories stay short enough to judge
	written int // the number of the last value
	seen    map[int]version
	history map[int][]porcupine.Operation
	unknown map[int]int
}

// Values are numbers from 1. These stand for none.
const (
	absent   = 0
	anything = -1 // as a condition
)

// deed is a request as the model sees it.
type deed struct {
	method    string
	id, match int // the value to put, and the one that has to be there
}

type request struct {
	deed
	key        int
	value, tag string // tag is how the protocol names the value that has to be there
}

// response has the status that /kv/v1 would give.
type response struct {
	status     int
	value, tag string
}

// outcome is a response as the model sees it. Status 0 says that it is unknown.
type outcome struct{ status, id int }

type version struct {
	id  int
	tag string
}

func contestedDoor(s *storm, name string, every time.Duration, r *registers) *door {
	r.seen = map[int]version{}
	r.history = map[int][]porcupine.Operation{}
	r.unknown = map[int]int{}
	return &door{
		name: name, every: every,
		write: func(ctx context.Context, n *node) error { return r.do(ctx, n, r.choose(true), s.began) },
		read:  func(ctx context.Context, n *node) error { return r.do(ctx, n, r.choose(false), s.began) },
		judge: func() string { return r.judge(s, name) },
	}
}

func (r *registers) choose(write bool) request {
	r.mu.Lock()
	defer r.mu.Unlock()
	q := request{deed: deed{method: http.MethodGet, match: anything}, key: r.first + rand.IntN(r.width)}
	if !write {
		return q
	}
	throw := rand.IntN(7)
	if throw == 0 {
		q.method = http.MethodDelete
		return q
	}
	r.written++
	q.method = http.MethodPut
	q.id = r.written
	q.value = content(q.id, r.size)
	if throw == 1 {
		q.match = absent
	} else if throw > 2 {
		q.match = r.seen[q.key].id
		q.tag = r.seen[q.key].tag
	}
	return q
}

func (r *registers) do(ctx context.Context, n *node, q request, epoch time.Time) error {
	op := porcupine.Operation{ClientId: n.index, Input: q.deed, Call: int64(time.Since(epoch))}
	answer, err := r.ask(ctx, n, q)
	op.Return = int64(time.Since(epoch))
	out := outcome{status: answer.status}
	switch {
	case err != nil && (q.method == http.MethodGet || errors.Is(err, errRefused)):
		return err
	case err != nil:
		out.status = 0
		op.Return = math.MaxInt64 // it may come at any time, or never
	case q.method == http.MethodGet && answer.status == http.StatusOK:
		if out.id, err = identify(answer.value, r.size); err != nil {
			return err
		}
	}
	op.Output = out
	const operationsMax, unknownMax = 400, 8
	r.mu.Lock()
	defer r.mu.Unlock()
	if out.status/100 == 2 && answer.tag != "" {
		r.seen[q.key] = version{cmp.Or(out.id, q.id), answer.tag}
	}
	r.history[q.key] = append(r.history[q.key], op)
	if out.status == 0 {
		r.unknown[q.key]++
	}
	if q.key >= r.first && (len(r.history[q.key]) >= operationsMax || r.unknown[q.key] >= unknownMax) {
		r.first += r.width
	}
	return err
}

// register is how each key has to behave.
var register = porcupine.Model{
	Init: func() any { return absent },
	Step: func(state, input, output any) (bool, any) {
		was, d, o := state.(int), input.(deed), output.(outcome)
		holds := d.match == anything || d.match == was
		switch {
		case o.status == http.StatusPreconditionFailed:
			return !holds, was
		case d.method == http.MethodGet:
			return o.id == was, was
		case !holds:
			return o.status == 0, was
		case d.method == http.MethodDelete:
			return o.status == 0 || o.status == http.StatusNoContent, absent
		}
		return o.status == 0 || (o.status == http.StatusCreated) == (was == absent), d.id
	},
}

// judge reads each key a last time at each node, and looks for an order that explains all answers.
func (r *registers) judge(s *storm, name string) string {
	for key := range r.first + r.width {
		for _, n := range s.nodes {
			s.expect("a key of "+name+" is read", patience, func() error {
				return attempt(func(ctx context.Context, n *node) error {
					return r.do(ctx, n, request{deed: deed{method: http.MethodGet, match: anything}, key: key}, s.began)
				}, n)
			})
		}
	}
	var operations, unknown, undecided int
	for key, history := range r.history {
		operations += len(history)
		unknown += r.unknown[key]
		switch porcupine.CheckOperationsTimeout(register, history, 20*time.Second) {
		case porcupine.Illegal:
			file := fmt.Sprint(name, " ", key)
			s.save(file, describe(history, s.began))
			s.failf("key %d of %s is not linearizable; the file %q has its history", key, name, file)
		case porcupine.Unknown:
			undecided++
		}
	}
	if undecided*10 > len(r.history) {
		s.failf("%d of %d histories of %s are too hard to judge", undecided, len(r.history), name)
	}
	return fmt.Sprintf("%d operations on %d keys, %d of unknown outcome; %d keys too hard to judge", operations, len(r.history), unknown, undecided)
}

func describe(history []porcupine.Operation, epoch time.Time) string {
	var b strings.Builder
	for _, o := range slices.SortedFunc(slices.Values(history), func(a, b porcupine.Operation) int { return cmp.Compare(a.Call, b.Call) }) {
		fmt.Fprintf(&b, "%s for %v at n%d: %+v: %+v\n", clock(epoch.Add(time.Duration(o.Call))), time.Duration(o.Return-o.Call), o.ClientId+1, o.Input, o.Output)
	}
	return b.String()
}
