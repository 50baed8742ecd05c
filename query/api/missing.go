package api

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/internal/trailer"
	"github.com/varve-db/varve/query"
	"github.com/varve-db/varve/query/plan"
)

// Exports, remote read and federation have no place for warnings in their bodies.
const (
	// headerGone lists the times of which only windows are left.
	headerGone = "X-Varve-Samples-Gone"
	// headerDamaged tells of damaged data that was left out. It is a trailer if the damage was
	// found after the first byte was sent.
	headerDamaged = "X-Varve-Damaged"
	// headerAccept comes from a client of remote read that looks at those two.
	headerAccept = "X-Varve-Accept-Partial"
	// paramDeny asks for an error in place of an incomplete answer, as in VictoriaMetrics.
	paramDeny = "deny_partial_response"
)

// CutAtDamage is the key of a user value. With it an answer fails if it meets damage after its
// first byte was sent, so that the client asks again: another replica has the data.
type CutAtDamage struct{}

// missing collects what an answer of samples lacks.
type missing struct {
	call *call
	deny bool
	gone plan.Times
	sets []selectedSet
}

type selectedSet struct {
	warner
	gap.Selection
}

// warner is a set of series. It finds damage while it is read.
type warner interface {
	Warnings() annotations.Annotations
}

// fixedWarnings stands for a set that was read to its end.
type fixedWarnings annotations.Annotations

func (w fixedWarnings) Warnings() annotations.Annotations { return annotations.Annotations(w) }

func newMissing(c *call) (*missing, error) {
	m := &missing{call: c}
	if text := c.params.get(paramDeny); text != "" {
		var err error
		if m.deny, err = strconv.ParseBool(text); err != nil {
			return nil, invalidParam(paramDeny, errors.New("it must be 1 or 0"))
		}
	}
	return m, c.beginGaps()
}

// selected takes note of a set that was selected by ms for the times [mint, maxt].
func (m *missing) selected(ctx context.Context, set warner, mint, maxt int64, ms []*labels.Matcher) error {
	m.sets = append(m.sets, selectedSet{set, gap.Selection{Min: mint, Max: maxt, Matchers: ms}})
	return query.SamplesGone(ctx, m.call.from.Queryable, plan.Source{Min: mint, Max: maxt}, ms, &m.gone)
}

func (m *missing) warnings() (all annotations.Annotations) {
	for _, set := range m.sets {
		all.Merge(set.Warnings())
	}
	return all
}

// gaps returns those that the sets have met so far.
func (m *missing) gaps() []gap.Gap {
	return m.call.gaps(m.warnings(), func() (all []gap.Selection) {
		for _, set := range m.sets {
			all = append(all, set.Selection)
		}
		return all
	})
}

// pending reports whether samples that the answer may lack are still to come.
func (m *missing) pending() bool {
	return slices.ContainsFunc(m.gaps(), func(g gap.Gap) bool { return g.Pending() })
}

// damage describes the damage that was found so far.
func (m *missing) damage() string {
	texts, _ := m.warnings().AsStrings("", 0, 0)
	slices.Sort(texts)
	if more := len(texts) - noticesMax; more > 0 {
		texts = append(texts[:noticesMax], strconv.Itoa(more)+" more")
	}
	return strings.Join(texts, "; ")
}

// refusal returns the error that names what is missing so far, or nil if nothing is.
func (m *missing) refusal() error {
	var texts []string
	if gone := m.gone.String(); gone != "" {
		texts = append(texts, "samples are gone for "+gone+": only downsampled windows are left, which queries can read")
	}
	if damage := m.damage(); damage != "" {
		texts = append(texts, damage)
	}
	if len(texts) == 0 {
		return nil
	}
	return &incompleteError{strings.Join(texts, "; ")}
}

// incompleteError refuses an answer that would lack samples.
type incompleteError struct{ text string }

func (e *incompleteError) Error() string { return e.text }

// send makes from the body of the answer, and says in headers what it lacks.
func (m *missing) send(from source, send func(source) error) error {
	header := &m.call.http.Response.Header
	if gone := m.gone.String(); gone != "" {
		header.Set(headerGone, gone)
	}
	cut := false
	tell := func() error {
		lacks, err := m.call.settle()
		if err != nil {
			return err
		}
		if damage := m.damage(); damage != "" && cut {
			return &incompleteError{damage}
		} else if damage != "" {
			header.Set(headerDamaged, damage)
		}
		met := m.gaps()
		if len(met) > 0 {
			header.Set(gap.Header, gap.Format(met))
		}
		if err := m.call.denial(met, lacks); err != nil || !m.deny {
			return err
		}
		return m.refusal()
	}
	if err := tell(); err != nil {
		return err
	}
	body := &thenSource{from: from, then: tell}
	if err := send(body); err != nil {
		return ofStorage(err)
	}
	if !body.done {
		// fasthttp leaves a trailer's name out of the header, unless it is spelled otherwise.
		if known := string(header.Peek(gap.Header)); known != "" {
			header.SetCanonical([]byte(strings.ToLower(gap.Header)), []byte(known))
		}
		_ = header.AddTrailer(gap.Header) // The name is allowed.
		body.trailers = trailer.Promise(m.call.http)
	}
	if body.done || len(header.Peek(headerDamaged)) > 0 {
		return nil
	}
	cut = m.call.http.UserValue(CutAtDamage{}) != nil
	return header.AddTrailer(headerDamaged)
}

// thenSource calls a function when its source has ended. The function's error fails the body.
type thenSource struct {
	from source
	then func() error
	done bool
	// trailers follow the last block, since the function may set some.
	trailers trailer.Copy
}

func (s *thenSource) next(dst []byte) ([]byte, bool, error) {
	dst, done, err := s.from.next(dst)
	if err != nil || !done {
		return dst, false, err
	}
	s.done = true
	if err := s.then(); err != nil {
		return dst, true, err
	}
	return s.trailers.Append(dst), true, nil
}
