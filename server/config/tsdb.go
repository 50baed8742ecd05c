package config

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/common/model"
	"go.yaml.in/yaml/v3"
)

const (
	tsdbKey           = "storage.tsdb"
	retentionSetting  = "retention.time"
	lateWindowSetting = "scrape.out-of-order-window"
)

// tsdbSection is Prometheus's storage.tsdb. It can lengthen the default retention and
// never shortens one: a folder may hold more than Prometheus kept.
type tsdbSection struct {
	Window    *model.Duration `yaml:"out_of_order_time_window"`
	Retention struct {
		Time model.Duration    `yaml:"time"`
		Size map[string]string `yaml:",inline"` // size and percentage
	} `yaml:"retention"`
	Other map[string]any `yaml:",inline"`
	err   error          // why the section could not be read

	place Omission
	held  bool // the retention is the folder's; see Holding
}

// readTSDB returns the section of a document of readDocument; nil if it has none.
func readTSDB(document []byte) *tsdbSection {
	var root yaml.Node
	if yaml.Unmarshal(document, &root) != nil || len(root.Content) == 0 {
		return nil
	}
	n := findKey(root.Content[0], tsdbKey)
	if n == nil {
		return nil
	}
	var t tsdbSection
	if err := n.Decode(&t); err != nil {
		return &tsdbSection{err: err}
	}
	return &t
}

// lend adds the section's values to the file's settings, where these lack them.
func (t *tsdbSection) lend(path string, file map[string]located) {
	if t == nil {
		return
	}
	if _, given := file[retentionSetting]; !given && time.Duration(t.Retention.Time) > Defaults().Retention.Time {
		file[retentionSetting] = located{t.Retention.Time.String(), path}
	}
	if _, given := file[lateWindowSetting]; !given && t.Window != nil {
		file[lateWindowSetting] = located{t.Window.String(), path}
	}
}

// adopt makes the section c's, once c has its settings.
func (t *tsdbSection) adopt(c *Config) {
	i := slices.IndexFunc(c.Scrape.omitted.all(), isTSDB)
	if t == nil || i < 0 {
		return // it is missing or empty
	}
	t.place = c.Scrape.omitted.all()[i]
	c.Scrape.tsdb = t
	t.explain(c)
}

func isTSDB(o Omission) bool { return !o.Job && o.Name == tsdbKey }

// explain rewrites the section's omission, or removes it if all is in force.
func (t *tsdbSection) explain(c *Config) {
	o := t.place
	list := slices.DeleteFunc(slices.Clone(c.Scrape.omitted.all()), func(other Omission) bool { return isTSDB(other) && other.File == o.File })
	if o.Reason = strings.Join(t.reasons(c), "; "); o.Reason != "" {
		at := 0
		for at < len(list) && list[at].File == o.File && list[at].Line <= o.Line {
			at++
		}
		list = slices.Insert(list, at, o)
	}
	c.Scrape.omitted = (*omissions)(&list)
}

func (t *tsdbSection) reasons(c *Config) (all []string) {
	kept := model.Duration(c.Retention.Time).String()
	if c.Retention.Time == 0 {
		kept = "ever"
	}
	add := func(format string, args ...any) { all = append(all, fmt.Sprintf(format, args...)) }
	if t.err != nil {
		add("the section cannot be read (%s), and Varve keeps samples for %s", strings.Join(strings.Fields(t.err.Error()), " "), kept)
	}
	shorter := false
	switch theirs := time.Duration(t.Retention.Time); {
	case theirs == 0 || theirs == c.Retention.Time:
	case theirs > c.Retention.Time && c.Retention.Time != 0:
		add("its retention of %s is not in force: Varve keeps samples only for %s (retention.time)", t.Retention.Time, kept)
	default:
		add("its retention of %s is not in force: Varve keeps samples for %s", t.Retention.Time, kept)
		shorter = true
	}
	if t.held || shorter && c.Retention.unstated.time {
		add("this section never shortens the default or a data folder's longer retention: set retention.time to shorten it")
	}
	size := "no bound"
	if c.Retention.Size > 0 {
		size = FormatSize(c.Retention.Size)
	}
	for _, name := range slices.Sorted(maps.Keys(t.Retention.Size)) {
		add("its retention %s of %s is not in force: Varve has %s on size (retention.size) and keeps samples for %s", name, t.Retention.Size[name], size, kept)
	}
	if t.Window != nil {
		add("its out_of_order_time_window of %s does not bound senders, whose late samples are accepted; scrapes have a window of %s (%s)",
			*t.Window, model.Duration(c.Scrape.LateWindow), lateWindowSetting)
	}
	if len(t.Other) > 0 {
		add("Varve has no %s", strings.Join(slices.Sorted(maps.Keys(t.Other)), ", "))
	}
	return all
}
