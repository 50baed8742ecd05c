package alertmanager

import (
	"crypto/sha256"
	"fmt"
	"log/slog"
	"path/filepath"
	"reflect"
	"sync"
	"time"

	"github.com/prometheus/alertmanager/config"
	"github.com/prometheus/alertmanager/config/receiver"
	"github.com/prometheus/alertmanager/dispatch"
	"github.com/prometheus/alertmanager/featurecontrol"
	"github.com/prometheus/alertmanager/matcher/compat"
	"github.com/prometheus/alertmanager/notify"
	"github.com/prometheus/alertmanager/template"
	"github.com/prometheus/alertmanager/timeinterval"
	commonconfig "github.com/prometheus/common/config"
)

// Config is a checked alertmanager.yml with its templates. It is read-only.
type Config struct {
	file      *config.Config
	templates *template.Template
	digest    [sha256.Size]byte
	faults    []TemplateFault
}

// Digest is equal for configurations with the same content, templates and secrets.
func (c *Config) Digest() string { return string(c.digest[:]) }

// acceptUTF8 selects the matcher syntax that the Alertmanager program has by default.
// The library keeps that choice in package variables.
var acceptUTF8 = sync.OnceFunc(func() { compat.InitFromFlags(slog.New(slog.DiscardHandler), featurecontrol.NoopFlags{}) })

// Parse reads an alertmanager.yml. Templates and the files of http_config are sought in
// dir. It contacts no receiver.
func Parse(text []byte, dir string) (*Config, error) {
	acceptUTF8()
	file, err := load(text)
	if err != nil {
		return nil, err
	}
	// Receivers share the global http_config, which a relative folder would prefix twice.
	if dir, err = filepath.Abs(dir); err != nil {
		return nil, err
	}
	setDirectory(file, dir)
	c := &Config{file: file, digest: digest(text, dir, file.Templates)}
	if err := c.readTemplates(text); err != nil {
		return nil, fmt.Errorf("parse templates: %w", err)
	}
	if _, err := c.build(Options{}.withDefaults()); err != nil {
		return nil, err
	}
	return c, nil
}

// load turns a panic of the library into an error: a mistake in the file must not end the
// server at a reload.
func load(text []byte) (file *config.Config, err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("the file cannot be read: look for an empty entry in a list (%v)", cause)
		}
	}()
	return config.Load(string(text))
}

// setDirectory joins relative paths to dir. The library does so only for a file that it
// reads itself. Each kind of integration is a list of structs in a Receiver.
func setDirectory(file *config.Config, dir string) {
	for i, pattern := range file.Templates {
		file.Templates[i] = commonconfig.JoinDir(dir, pattern)
	}
	file.Global.HTTPConfig.SetDirectory(dir)
	for _, r := range file.Receivers {
		kinds := reflect.ValueOf(r)
		for i := range kinds.NumField() {
			if kinds.Field(i).Kind() != reflect.Slice {
				continue
			}
			for _, integration := range kinds.Field(i).Seq2() {
				if integration = reflect.Indirect(integration); integration.Kind() != reflect.Struct {
					continue
				}
				if client := integration.FieldByName("HTTPConfig"); client.IsValid() {
					client.Interface().(commonconfig.DirectorySetter).SetDirectory(dir)
				}
			}
		}
	}
}

// routing is a Config with the clients of its receivers. All tenants share it.
type routing struct {
	Config
	receivers map[string][]notify.Integration // those that a route names
	intervals *timeinterval.Intervener
	pauses    map[string]time.Duration // the longest group_interval of each receiver
}

func (c *Config) build(o Options) (*routing, error) {
	templates := *c.templates
	templates.ExternalURL = o.ExternalURL
	r := &routing{Config: Config{c.file, &templates, c.digest, c.faults}, receivers: map[string][]notify.Integration{}}
	r.pauses = map[string]time.Duration{}
	dispatch.NewRoute(c.file.Route, nil).Walk(func(route *dispatch.Route) {
		r.receivers[route.RouteOpts.Receiver] = nil
		r.pauses[route.RouteOpts.Receiver] = max(r.pauses[route.RouteOpts.Receiver], route.RouteOpts.GroupInterval)
		if route.RouteOpts.RepeatInterval > o.Retention {
			o.Log.Warn("repeat_interval is above alertmanager.retention, so notifications repeat earlier", "route", route.Key())
		}
	})
	for _, named := range c.file.Receivers {
		if _, used := r.receivers[named.Name]; !used {
			continue
		}
		integrations, err := receiver.BuildReceiverIntegrations(withFittedMessages(named), r.templates, o.Log, o.HTTP...)
		if err != nil {
			return nil, fmt.Errorf("receiver %q: %w", named.Name, err)
		}
		r.receivers[named.Name] = integrations
	}
	intervals := map[string][]timeinterval.TimeInterval{}
	for _, named := range c.file.MuteTimeIntervals {
		intervals[named.Name] = named.TimeIntervals
	}
	for _, named := range c.file.TimeIntervals {
		intervals[named.Name] = named.TimeIntervals
	}
	r.intervals = timeinterval.NewIntervener(intervals)
	return r, nil
}
