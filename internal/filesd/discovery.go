package filesd

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/fsnotify/fsnotify"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/discovery"
	"github.com/prometheus/prometheus/discovery/file"
	"github.com/prometheus/prometheus/discovery/targetgroup"
)

// name is that of Prometheus's file discovery.
const name = "file"

// Replace returns a copy of configs with this package's discovery in place of
// Prometheus's. The copy is for a discovery.Manager; it cannot be written as YAML.
func Replace(configs discovery.Configs) discovery.Configs {
	configs = slices.Clone(configs)
	for i, c := range configs {
		if files, ok := c.(*file.SDConfig); ok {
			configs[i] = config{files.Files, time.Duration(files.RefreshInterval)}
		}
	}
	return configs
}

// config implements discovery.Config.
type config struct {
	patterns []string
	interval time.Duration
}

func (config) Name() string { return name }

func (config) NewDiscovererMetrics(r prometheus.Registerer, _ discovery.RefreshMetricsInstantiator) discovery.DiscovererMetrics {
	return NewStatus(r)
}

func (c config) NewDiscoverer(o discovery.DiscovererOptions) (discovery.Discoverer, error) {
	status, installed := o.Metrics.(*Status)
	if !installed {
		status = NewStatus(nil)
	}
	return &discoverer{config: c, log: o.Logger, status: status}, nil
}

type discoverer struct {
	config config
	log    *slog.Logger
	status *Status
	files  map[string]fileState // as of the last refresh; replaced, never changed
}

type fileState struct {
	groups   int       // that were sent
	modified time.Time // zero if it was never read
	err      error
}

// Run reads the files again after each change of their folders, and at the interval.
// If the system allows no watcher, the interval remains.
func (d *discoverer) Run(ctx context.Context, to chan<- []*targetgroup.Group) {
	defer d.status.remove(d)
	watcher, err := fsnotify.NewWatcher()
	var events <-chan fsnotify.Event
	var failures <-chan error
	if err != nil {
		d.status.watchErrors.Inc()
		d.log.Error("watch target files failed", "err", err)
	} else {
		defer func() { _ = watcher.Close() }() // nothing was written
		events, failures = watcher.Events, watcher.Errors
	}
	tick := time.NewTicker(max(d.config.interval, time.Millisecond))
	defer tick.Stop()
	for changed := true; ; {
		if changed {
			d.watch(watcher)
			d.refresh(ctx, to)
		}
		select {
		case <-ctx.Done():
			return
		case event := <-events:
			changed = event.Name != "" && event.Op != fsnotify.Chmod
		case err := <-failures:
			d.log.Error("watch target files failed", "err", err)
			changed = true // events may have been lost
		case <-tick.C:
			changed = true
		}
	}
}

// watch is repeated because a folder may appear later, or be replaced.
func (d *discoverer) watch(watcher *fsnotify.Watcher) {
	if watcher == nil {
		return
	}
	for _, pattern := range d.config.patterns {
		if err := watcher.Add(filepath.Dir(pattern)); err != nil {
			d.log.Error("watch target files failed", "path", filepath.Dir(pattern), "err", err)
		}
	}
}

// refresh sends the groups of all files, and an empty one for each that has gone.
func (d *discoverer) refresh(ctx context.Context, to chan<- []*targetgroup.Group) {
	defer prometheus.NewTimer(d.status.scans).ObserveDuration()
	var update []*targetgroup.Group
	files := map[string]fileState{}
	for _, pattern := range d.config.patterns {
		paths, err := filepath.Glob(pattern)
		if err != nil {
			files[pattern] = d.failed(pattern, err)
		}
		for _, path := range paths {
			groups, err := Read(path)
			if err != nil && !Partial(err) {
				files[path] = d.failed(path, err)
				continue
			}
			if err != nil && d.isNews(path, err) {
				d.log.Warn("target file read in part", "path", path, "err", err)
			}
			state := fileState{groups: len(groups), err: err}
			if info, err := os.Stat(path); err == nil {
				state.modified = info.ModTime()
			}
			files[path] = state
			update = append(update, groups...)
		}
	}
	for path, before := range d.files {
		for i := files[path].groups; i < before.groups; i++ {
			update = append(update, &targetgroup.Group{Source: source(path, i)})
		}
	}
	d.files = files
	d.status.set(d, files)
	select {
	case to <- update:
	case <-ctx.Done():
	}
}

// failed returns the state of a file that keeps its last groups.
func (d *discoverer) failed(path string, err error) fileState {
	d.status.readErrors.Inc()
	if d.isNews(path, err) {
		d.log.Error("read target file failed", "path", path, "err", err)
	}
	state := d.files[path]
	state.err = err
	return state
}

// isNews reports whether the last refresh had another error for a file. Only news is logged: a log file in the watched
// folder would else cause the next refresh, without end.
func (d *discoverer) isNews(path string, err error) bool {
	before := d.files[path].err
	return before == nil || before.Error() != err.Error()
}
