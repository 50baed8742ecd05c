package monitors

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/discovery"

	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/ingest/scrape"
	"github.com/varve-db/varve/internal/operator"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/rules"
	"github.com/varve-db/varve/rules/definition"
)

// Cluster is where the objects and their targets are.
type Cluster interface {
	// Connect returns a client with credentials, and the URL of the API server.
	Connect() (client *http.Client, server string, err error)
	// Discovery finds the targets of a role in a namespace, or in all if that is empty.
	Discovery(role, namespace string, node bool) discovery.Config
}

// Scraper runs the jobs of monitors.
type Scraper interface {
	SetAdded(name string, job *scrape.AddedJob)
	AddedTargets(name string) (targets int, reason string)
}

// Ruler runs the groups of PrometheusRules.
type Ruler interface {
	SetObjects(changes map[string]*rules.Object, listed bool)
}

// Options tune a Set. Only Folder is needed.
type Options struct {
	// Folder has the last good versions.
	Folder string
	// Trusted are the namespaces whose objects are not confined.
	Trusted []string
	// Selector is sent to the API server. Selects is the same test, for stored objects. The default selects all.
	Selector string
	Selects  func(labels map[string]string) bool
	// Pause is the least time between two rounds of changes; default 1 s.
	Pause time.Duration
	Log   *slog.Logger
}

// Settings are what a reload may change.
type Settings struct {
	Global *config.GlobalConfig
	Parser definition.Parser
	// FileJobs are the names of the configuration's own jobs.
	FileJobs []string
}

// Set has the objects of a cluster, and puts the good ones in force.
type Set struct {
	cluster Cluster
	scraper Scraper
	ruler   Ruler
	options Options
	kinds   []operator.Kind
	inbox   *inbox

	mu       sync.Mutex
	settings Settings
	objects  map[objectID]*object
	usage    map[string]operator.Usage // of the objects in force, by namespace
	// rulesListed says that the API server has told of all PrometheusRules.
	rulesListed bool
	// ruleChanges is what the ruler gets at the end of a round.
	ruleChanges map[string]*rules.Object
	// unsaved has the objects whose file is out of date.
	unsaved map[objectID]bool
}

// Open puts the stored objects in force, and asks the API server nothing. Without a ruler it reads no PrometheusRules.
func Open(cluster Cluster, scraper Scraper, ruler Ruler, settings Settings, o Options) *Set {
	o.Pause = cmp.Or(o.Pause, time.Second)
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	s := &Set{
		cluster: cluster, scraper: scraper, ruler: ruler, options: o, settings: settings,
		kinds:   []operator.Kind{operator.ServiceMonitor, operator.PodMonitor},
		inbox:   &inbox{filled: make(chan struct{}, 1), changes: newChanges(), watches: map[operator.Kind]Watch{}},
		objects: map[objectID]*object{}, usage: map[string]operator.Usage{},
		ruleChanges: map[string]*rules.Object{}, unsaved: map[objectID]bool{},
	}
	if ruler != nil {
		s.kinds = append(s.kinds, operator.PrometheusRule)
	}
	selected := func(v *version) bool {
		return slices.Contains(s.kinds, v.Kind) && (o.Selects == nil || o.Selects(v.Metadata.Labels))
	}
	for _, v := range folder(o.Folder).load(selected, o.Log) {
		s.objects[v.id()] = &object{latest: v, good: v}
	}
	s.Reload(settings)
	if ruler != nil {
		ruler.SetObjects(nil, false) // also if nothing is stored
	}
	return s
}

// Reload translates all objects again. Jobs that stay the same go on undisturbed.
func (s *Set) Reload(settings Settings) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.settings = settings
	all := oldestFirst(slices.Collect(maps.Values(s.objects)))
	for _, o := range all {
		s.renewLocked(o)
	}
	for _, o := range all {
		if !o.latest.sameSpec(o.good) {
			s.judgeLocked(o)
		}
	}
	s.sendRulesLocked(false)
	sleep.Wake(s.inbox.filled) // Run saves what has changed.
}

// Run watches the objects and applies their changes until ctx ends.
func (s *Set) Run(ctx context.Context) error {
	var watching sync.WaitGroup
	defer watching.Wait()
	for _, kind := range s.kinds {
		w := &watcher{kind: kind, cluster: s.cluster, options: s.options, inbox: s.inbox}
		watching.Go(func() { w.run(ctx) })
	}
	for failing := false; sleep.On(ctx, s.inbox.filled); {
		s.apply(s.inbox.take())
		err := s.save(ctx)
		if err != nil && !failing {
			s.options.Log.Error("objects not stored for a start without the API server", "err", err)
		}
		failing = err != nil
		sleep.For(ctx, s.options.Pause)
	}
	return nil
}

// apply makes one round. Deletions come first, and then older objects, so that all nodes fill a namespace's limits alike.
func (s *Set) apply(c changes) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id := range s.objects {
		if _, present := c.versions[id]; !present && c.listed[id.kind] {
			c.versions[id] = nil
		}
	}
	var changed []*object
	touched := map[string]bool{}
	for id, v := range c.versions {
		if o := s.noteLocked(id, v); o != nil {
			changed = append(changed, o)
		}
		touched[id.namespace] = true
	}
	for _, o := range oldestFirst(changed) {
		s.judgeLocked(o)
	}
	var crowded []*object
	for id, o := range s.objects {
		if o.crowded && touched[id.namespace] {
			crowded = append(crowded, o)
		}
	}
	for _, o := range oldestFirst(crowded) {
		s.judgeLocked(o)
	}
	s.sendRulesLocked(c.listed[operator.PrometheusRule])
}

// noteLocked takes the newest version of an object, or nil. It returns the object if that has to be judged.
func (s *Set) noteLocked(id objectID, v *version) *object {
	o := s.objects[id]
	if v == nil {
		if o != nil {
			s.removeLocked(o)
		}
		return nil
	}
	if o == nil {
		s.objects[id] = &object{latest: v}
		return s.objects[id]
	}
	before := o.latest
	o.latest = v
	if o.good != nil && !maps.Equal(o.good.Metadata.Labels, v.Metadata.Labels) {
		// The next start may have another selector, which must find the labels that the API server has.
		relabeled := *o.good
		relabeled.Metadata.Labels = v.Metadata.Labels
		o.good = &relabeled
		s.unsaved[id] = true
	}
	if v.sameSpec(before) {
		return nil
	}
	return o
}

// sendRulesLocked ends a round. listed says that it had all PrometheusRules.
func (s *Set) sendRulesLocked(listed bool) {
	if len(s.ruleChanges) == 0 && (s.rulesListed || !listed) {
		return
	}
	s.rulesListed = s.rulesListed || listed
	s.ruler.SetObjects(s.ruleChanges, s.rulesListed)
	s.ruleChanges = map[string]*rules.Object{}
}

// save brings the folder up to date. After an error, as on a full disk, the next round tries again.
func (s *Set) save(ctx context.Context) (err error) {
	_, attempt := health.BeginJob(ctx, "storing of monitors", health.Brief)
	defer attempt.End()
	for id, v := range s.takeUnsaved() {
		if err == nil {
			err = folder(s.options.Folder).save(id, v)
		}
		if err != nil {
			s.markUnsaved(id)
		}
	}
	attempt.Note(err)
	return err
}

func (s *Set) takeUnsaved() map[objectID]*version {
	s.mu.Lock()
	defer s.mu.Unlock()
	versions := map[objectID]*version{}
	for id := range s.unsaved {
		versions[id] = nil
		if o := s.objects[id]; o != nil {
			versions[id] = o.good
		}
	}
	s.unsaved = map[objectID]bool{}
	return versions
}

func (s *Set) markUnsaved(id objectID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unsaved[id] = true
	sleep.Wake(s.inbox.filled)
}

func oldestFirst(list []*object) []*object {
	slices.SortFunc(list, func(a, b *object) int {
		return cmp.Or(cmp.Compare(a.latest.Metadata.Created, b.latest.Metadata.Created), a.latest.id().compare(b.latest.id()))
	})
	return list
}
