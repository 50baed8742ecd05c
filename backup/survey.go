package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/internal/readable"
)

// Entry is a backup in a list.
type Entry struct {
	Name  string    `json:"name"`
	Taken time.Time `json:"taken"`
	Files int       `json:"files"`
	Bytes int64     `json:"bytes"`
	// Source is the ID of its store or cluster, if that is known.
	Source  string `json:"source,omitempty"`
	About   *About `json:"about,omitempty"`
	Retired bool   `json:"retired,omitempty"`
	// Warnings say what the backup has lacked from the start.
	Warnings []string `json:"warnings,omitempty"`
	Shards   int      `json:"shards,omitempty"`
	// Broken says why it cannot be restored. If its manifest cannot be read, only Name and Taken are known.
	Broken string `json:"broken,omitempty"`
	// Unreadable is the error of reading its manifest.
	Unreadable error `json:"-"`
}

// Entry returns what a list shows of a manifest.
func (m *Manifest) Entry() Entry {
	e := Entry{
		Name: m.Name, Taken: m.Taken, Files: len(m.Files), Bytes: m.Bytes(), Source: m.Source, About: m.About,
		Warnings: m.Warnings, Shards: m.ShardCount(),
	}
	if m.About != nil { // Only a server's own backups have m.Source.
		e.Source = m.About.Store.Source
	}
	return e
}

// Survey lists the backups, the oldest first, and compares each manifest with the objects that the
// repository has. It reads no content, but knows the damage that Verify and Restore have marked.
func Survey(ctx context.Context, in Repository) ([]Entry, error) {
	c, err := listCatalog(ctx, in)
	if err != nil {
		return nil, err
	}
	return c.survey(ctx, in)
}

func (c catalog) survey(ctx context.Context, in Repository) ([]Entry, error) {
	// A backup gets its objects before its manifest, and loses them after it. So in this order neither
	// another backup nor its pruning makes one seem broken.
	held, err := listHoldings(ctx, in, c.marks)
	if err != nil {
		return nil, err
	}
	return c.entries(ctx, in, held.lacks)
}

// entries reads all manifests. Lacks says why a backup is broken.
func (c catalog) entries(ctx context.Context, in Repository, lacks func(context.Context, *Manifest) (string, error)) ([]Entry, error) {
	entries := []Entry{}
	manifests := manifestReader{in: in}
	for _, name := range c.names {
		m, unreadable, err := manifests.load(ctx, name)
		switch {
		case err != nil:
			return nil, err
		case unreadable != nil:
			second, _, _ := strings.Cut(name, "-")
			taken, _ := time.Parse(nameLayout, second) // zero for a name that somebody has changed
			entries = append(entries, Entry{Name: name, Taken: taken, Broken: unreadable.Error(), Unreadable: unreadable})
		case m != nil:
			e := m.Entry()
			e.Name = name
			e.Retired = c.marks[retiredMark(name)]
			if e.Broken, err = lacks(ctx, m); err != nil {
				return nil, err
			}
			entries = append(entries, e)
		}
	}
	return entries, nil
}

// Broken returns the entries that cannot be restored.
func Broken(entries []Entry) []Entry {
	return slices.DeleteFunc(slices.Clone(entries), func(e Entry) bool { return e.Broken == "" })
}

// DescribeBroken counts broken backups, of which there is at least one, and gives the reason of the newest.
func DescribeBroken(broken []Entry) string {
	last := broken[len(broken)-1]
	return fmt.Sprintf("%s cannot be restored, such as %s: %s", readable.Counted(len(broken), "backup"), last.Name, last.Broken)
}

// failuresInARowMax is after how many manifests that fail for no reason of their own the repository counts as down.
const failuresInARowMax = 3

// manifestReader reads one manifest after the other, so that a bad one costs only itself.
type manifestReader struct {
	in       Repository
	failures int // in a row
}

// load returns a manifest, or why that one cannot be read, or an error that ends the work.
// It returns nothing for a backup that has been removed.
func (r *manifestReader) load(ctx context.Context, name string) (m *Manifest, unreadable, err error) {
	m, err = Load(ctx, r.in, name)
	_, newer := errors.AsType[formatError](err)
	switch {
	case err == nil, errors.Is(err, ErrNotFound):
		r.failures = 0
		health.Progress(ctx)
		return m, nil, nil
	case newer, errors.Is(err, ErrCorrupt), errors.Is(err, ErrArchived):
		return nil, err, nil
	}
	if r.failures++; r.failures == failuresInARowMax || ctx.Err() != nil {
		return nil, nil, err
	}
	return nil, err, nil
}

// holdings are the objects of a repository at one moment. Several goroutines may use them.
type holdings struct {
	in      Repository
	objects map[string]Object
	marks   map[string]bool
	probed  sync.Map // by name: the availability of a cold object
}

// availability says whether an object can be read.
type availability int

const (
	available availability = iota
	missing                // or of another size
	damaged                // it has a mark
	archived
)

func listHoldings(ctx context.Context, in Repository, marks map[string]bool) (*holdings, error) {
	objects, err := in.List(ctx, objectsPrefix)
	if err != nil {
		return nil, fmt.Errorf("list objects: %w", err)
	}
	h := &holdings{in: in, marks: marks, objects: make(map[string]Object, len(objects))}
	for _, o := range objects {
		h.objects[o.Name] = o
	}
	return h, nil
}

// lists reports whether the listing has the content of a file. Nothing is stored for an empty one.
func (h *holdings) lists(f File) bool { return f.Size == 0 || h.objects[f.object()].Size == f.Size }

// find asks the repository once for an object that may be archived.
func (h *holdings) find(ctx context.Context, f File) (availability, error) {
	if !h.lists(f) {
		return missing, nil
	}
	if h.marks[f.mark()] {
		return damaged, nil
	}
	name := f.object()
	prober, probes := h.in.(Prober)
	if !probes || f.Size == 0 || !h.objects[name].Cold {
		return available, nil
	}
	if known, ok := h.probed.Load(name); ok {
		return known.(availability), nil
	}
	found := available
	defer health.Progress(ctx)
	switch err := prober.ProbeCold(ctx, name); {
	case errors.Is(err, ErrArchived):
		found = archived
	case errors.Is(err, ErrNotFound):
		found = missing
	case err != nil:
		return missing, err
	}
	h.probed.Store(name, found)
	return found, nil
}

// lacks says which of a backup's files cannot be read, and returns "" if all can.
func (h *holdings) lacks(ctx context.Context, m *Manifest) (string, error) {
	found := make([]availability, len(m.Files))
	c := &copying{options: Options{}.withDefaults()}
	err := c.each(ctx, m.Files, func(ctx context.Context, i int) (err error) {
		found[i], err = h.find(ctx, m.Files[i])
		return err
	})
	if err != nil {
		return "", err
	}
	var counts [archived + 1]int
	for _, a := range found {
		counts[a]++
	}
	if counts[available] == len(found) {
		return "", nil
	}
	return fmt.Sprintf("of its %s, the repository lacks %d, has archived %d and holds %d with damage",
		readable.Counted(len(found), "file"), counts[missing], counts[archived], counts[damaged]), nil
}
