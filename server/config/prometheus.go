package config

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"
)

// Prometheus is a command line of Prometheus, by which varve prometheus runs a node in its place.
type Prometheus struct {
	// Folder is Prometheus's data folder. The node writes only into a folder within it.
	Folder string
	Agent  bool
	// RemoteWrite and OTLP say which receivers are open.
	RemoteWrite, OTLP bool
	// Version asks for the version instead of a node.
	Version bool

	file     string
	settings map[string]placed // of Varve, from the flags
	omitted  []Omission
}

// placed is the text of a setting, with the flag or key of Prometheus that it comes from.
type placed struct {
	text string
	at   Omission // zero for a default
}

func (v placed) refuse(err error) error {
	v.at.Reason = err.Error()
	return errors.New(v.at.String())
}

// commandLine stands for the file of a flag, whose line is its position.
const commandLine = "command line"

// prometheusSettings are the settings that Prometheus's flags set.
var prometheusSettings = map[string]string{
	autoReloadSetting:                  autoReloadSetting,
	autoReloadIntervalSetting:          autoReloadIntervalSetting,
	"web.listen-address":               "http.listen",
	"web.read-timeout":                 "http.read-timeout",
	"web.max-connections":              "http.max-connections",
	"web.config.file":                  "web.config.file",
	"web.external-url":                 "web.external-url",
	"web.route-prefix":                 "web.route-prefix",
	"web.cors.origin":                  "web.cors-origin",
	"web.enable-lifecycle":             "web.enable-lifecycle",
	"web.enable-admin-api":             "web.enable-admin-api",
	"storage.tsdb.retention":           retentionSetting,
	"storage.tsdb.retention.time":      retentionSetting,
	"storage.tsdb.retention.size":      sizeSetting,
	"query.lookback-delta":             "query.lookback-delta",
	"query.timeout":                    "query.timeout",
	"query.max-concurrency":            "query.max-concurrency",
	"query.max-samples":                "query.max-samples",
	"rules.alert.for-outage-tolerance": "rules.alert.for-outage-tolerance",
	"rules.alert.resend-delay":         "rules.alert.resend-delay",
	"log.level":                        "log.level",
	"log.format":                       "log.format",
}

// prometheusSwitches are the flags that take no value. Each has a form with no- in front.
var prometheusSwitches = strings.Fields(`version agent web.enable-lifecycle web.enable-admin-api web.enable-remote-write-receiver
	web.enable-otlp-receiver config.auto-reload auto-gomaxprocs auto-gomemlimit scrape.adjust-timestamps
	storage.tsdb.no-lockfile storage.tsdb.wal-compression storage.tsdb.allow-overlapping-blocks storage.tsdb.allow-overlapping-compaction
	storage.agent.no-lockfile storage.agent.wal-compression storage.agent.checkpoint-from-in-memory-series
	alertmanager.drain-notification-queue-on-shutdown`)

// prometheusValues are the flags with a value that set no setting.
var prometheusValues = strings.Fields(`config.file enable-feature storage.tsdb.path storage.agent.path
	auto-gomemlimit.ratio auto-gomemlimit.refresh-interval web.max-notifications-subscribers web.user-assets web.page-title
	web.console.templates web.console.libraries web.search.max-limit web.remote-write-receiver.accepted-protobuf-messages
	storage.tsdb.min-block-duration storage.tsdb.max-block-duration storage.tsdb.delay-compact-file.path
	storage.tsdb.max-block-chunk-segment-size storage.tsdb.wal-segment-size storage.tsdb.wal-compression-type
	storage.tsdb.samples-per-chunk storage.tsdb.head-chunks-write-queue-size storage.tsdb.delayed-compaction.max-percent
	storage.tsdb.block-reload-interval storage.agent.wal-segment-size storage.agent.wal-compression-type
	storage.agent.wal-truncate-frequency storage.agent.retention.min-time storage.agent.retention.max-time
	storage.agent.checkpoint-batch-size storage.remote.flush-deadline storage.remote.read-sample-limit
	storage.remote.read-concurrent-limit storage.remote.read-max-bytes-in-frame rules.alert.for-grace-period
	rules.max-concurrent-evals alertmanager.notification-queue-capacity alertmanager.notification-batch-size
	alertmanager.timeout scrape.timestamp-tolerance scrape.discovery-reload-interval`)

// prometheusReasons say why a flag or a feature is left out, where there is more to say than that Varve lacks it.
var prometheusReasons = map[string]string{
	"web.console.templates":        "Varve has no console templates",
	"web.console.libraries":        "Varve has no console templates",
	"rules.alert.for-grace-period": "an alert's for goes on after a restart",
	"auto-gomemlimit.ratio":        "set VARVE_STORAGE_MEMORY",

	"web.remote-write-receiver.accepted-protobuf-messages": "Varve accepts both versions of remote write",
}

// ParsePrometheus reads Prometheus's flags. It returns pflag.ErrHelp when help was asked for.
func ParsePrometheus(args []string) (*Prometheus, error) {
	p := &Prometheus{file: "prometheus.yml", settings: map[string]placed{}}
	folders := map[string]string{"storage.tsdb.path": "data", "storage.agent.path": "data-agent"}
	for i := 0; i < len(args); i++ {
		at := Omission{File: commandLine, Line: i + 1}
		name, value, hasValue := strings.Cut(strings.TrimPrefix(args[i], "--"), "=")
		positive := strings.TrimPrefix(name, "no-")
		switch {
		case args[i] == "-h" || args[i] == "--help" || args[i] == "--help-long":
			return nil, pflag.ErrHelp
		case !strings.HasPrefix(args[i], "--"):
			return nil, fmt.Errorf("unexpected argument %q: flags are written as --name=value", args[i])
		case slices.Contains(prometheusSwitches, positive):
			if hasValue {
				return nil, fmt.Errorf("--%s accepts no value: write --%s or --no-%[2]s", name, positive)
			}
			value = strconv.FormatBool(name == positive)
			name = positive
		case prometheusSettings[name] == "" && !slices.Contains(prometheusValues, name):
			return nil, unknownPrometheusFlag(name)
		case !hasValue:
			if i++; i == len(args) || strings.HasPrefix(args[i], "--") {
				return nil, fmt.Errorf("--%s needs a value", name)
			}
			value = args[i]
		}
		if _, isFolder := folders[name]; isFolder {
			folders[name] = value
		} else if err := p.take(name, value, at); err != nil {
			return nil, err
		}
	}
	if v, on := p.settings[typeAndUnitSetting]; on && p.RemoteWrite {
		v.at.Reason = "scrapes and OTLP get the labels, but remote write keeps those of its sender: set the flag there too"
		p.omitted = append(p.omitted, v.at)
	}
	p.Folder = folders["storage.tsdb.path"]
	if p.Agent {
		p.Folder = folders["storage.agent.path"]
	}
	return p, nil
}

func unknownPrometheusFlag(name string) error {
	if slices.Contains(settingNames(), name) {
		return fmt.Errorf("--%s is no flag of Prometheus: set the variable %s", name, EnvName(name))
	}
	known := slices.Concat(slices.Sorted(maps.Keys(prometheusSettings)), prometheusSwitches, prometheusValues)
	return fmt.Errorf("unknown flag: --%s%s", name, Suggest(name, known))
}

// take obeys one flag, or lists it as left out.
func (p *Prometheus) take(name, value string, at Omission) error {
	at.Name = "--" + name
	if setting := prometheusSettings[name]; setting != "" {
		if _, twice := p.settings[setting]; twice {
			return fmt.Errorf("--%s is given twice, and Varve accepts one value", name)
		}
		p.settings[setting] = placed{value, at}
		return nil
	}
	switch name {
	case "config.file":
		p.file = value
	case "version":
		p.Version = value == "true"
	case "agent":
		p.Agent = value == "true"
	case "web.enable-remote-write-receiver":
		p.RemoteWrite = value == "true"
	case "web.enable-otlp-receiver":
		p.OTLP = value == "true"
	case "enable-feature":
		for feature := range strings.SplitSeq(value, ",") {
			p.enable(feature, at)
		}
	case "storage.tsdb.min-block-duration", "storage.tsdb.delay-compact-file.path":
		return fmt.Errorf("--%s is meant for a Thanos sidecar, which would upload nothing because Varve writes no blocks of Prometheus: "+
			"remove thanos.objectStorageConfig and disableCompaction, and use remote_write", name)
	default:
		at.Reason = cmp.Or(prometheusReasons[name], "Varve has no such setting")
		p.omitted = append(p.omitted, at)
	}
	return nil
}

// enable obeys one name of --enable-feature, or lists it as left out.
func (p *Prometheus) enable(feature string, at Omission) {
	at.Name += "=" + feature
	switch feature {
	case "":
	case "agent": // This and the next two are how Prometheus 2 writes flags of Prometheus 3.
		p.Agent = true
	case "remote-write-receiver":
		p.RemoteWrite = true
	case "otlp-write-receiver":
		p.OTLP = true
	default:
		for _, name := range featureSettings[feature] {
			p.settings[name] = placed{"true", at}
		}
		if featureSettings[feature] == nil && !slices.Contains(standingFeatures, feature) {
			at.Reason = cmp.Or(prometheusReasons[feature], "Varve has no such feature flag")
			p.omitted = append(p.omitted, at)
		}
	}
}

// Load reads the file and builds the node's Config. Varve's own settings, in the environment or in
// the file, win over Prometheus's, because the Prometheus Operator sets flags that users cannot remove.
// The arguments of from are not read.
func (p *Prometheus) Load(from Sources) (Config, error) {
	own, err := readEnv(from.Env)
	if err != nil {
		return Config{}, err
	}
	path := cmp.Or(own[FileSetting], p.file)
	file, err := readPrometheusFile(path, from.ReadFile)
	if err != nil {
		return Config{}, err
	}
	wanted, err := p.wanted(file)
	if err != nil {
		return Config{}, err
	}
	omitted := slices.Concat(p.omitted, file.ignored)
	args := []string{"--" + FileSetting + "=" + path}
	for _, name := range slices.Sorted(maps.Keys(wanted)) {
		_, inEnv := own[name]
		_, inFile := file.own[name]
		if !inEnv && !inFile {
			args = append(args, "--"+name+"="+wanted[name].text)
			continue
		}
		if at := wanted[name].at; at.Name != "" {
			at.Reason = ownSettingWins(name)
			omitted = append(omitted, at)
		}
		delete(wanted, name)
	}
	c, err := loadWanted(Sources{Args: args, Env: from.Env, ReadFile: file.replacing(path, from.ReadFile)}, wanted, omitted)
	wal := filepath.Join(p.Folder, "wal")
	if segments, _ := os.ReadDir(wal); err == nil && p.Agent && len(segments) > 0 { // It is no setting, so config.strict allows it.
		*c.Scrape.omitted = append(*c.Scrape.omitted, Omission{
			Name: wal, File: commandLine, Line: 1,
			Reason: "Varve does not send what Prometheus has left in this log: look for a hole at the destination, then delete the folder",
		})
	}
	return c, err
}

// wanted returns the settings that Prometheus's defaults, flags and file stand for. Defaults have no place.
func (p *Prometheus) wanted(file dividedFile) (map[string]placed, error) {
	all := map[string]placed{
		"storage.path":         {text: filepath.Join(p.Folder, "varve")},
		"http.listen":          {text: ":9090"},
		"web.cors-origin":      {text: ".*"},
		"rules.enable-api":     {text: "false"},
		"rules.own-alerts":     {text: "false"},
		usageSetting:           {text: "false"},
		"self-scrape.interval": {text: "0"}, // A job of the file scrapes the server.
	}
	maps.Copy(all, p.settings)
	maps.Copy(all, file.settings)
	if all["log.format"].text == "logfmt" {
		delete(all, "log.format")
	}
	prefix := all["web.route-prefix"]
	if external, err := url.Parse(all["web.external-url"].text); err == nil && prefix.text == "" {
		prefix.text = external.Path
	}
	all["web.route-prefix"] = placed{cleanPrefix(prefix.text), prefix.at}
	if p.Agent {
		all["agent"] = placed{text: "true"}
	} else if err := file.retain(all, p.Folder); err != nil {
		return nil, err
	}
	return all, checkValues(all)
}

// checkValues names unreadable values as the user wrote them.
func checkValues(wanted map[string]placed) error {
	var errs []error
	for _, s := range Settings() {
		if v, ok := wanted[s.Name]; ok {
			if err := s.value.Set(v.text); err != nil {
				errs = append(errs, v.refuse(err))
			}
		}
	}
	return errors.Join(errs...)
}

// loadWanted loads the settings. It raises a retention that is shorter than a partition, which Load refuses.
func loadWanted(from Sources, wanted map[string]placed, omitted []Omission) (Config, error) {
	from.asPrometheus = true
	keep, hasKeep := wanted[retentionSetting]
	if hasKeep {
		from.Args = append(from.Args, "--"+retentionSetting+"=0")
	}
	c, err := Load(from)
	if err != nil {
		return c, err
	}
	if c.Cluster.On() {
		return c, errors.New("varve prometheus runs a single node: use varve serve for a cluster")
	}
	if hasKeep {
		if err := (durationValue{&c.Retention.Time}).Set(keep.text); err != nil {
			return c, err
		}
		if width := c.Storage.PartitionWidth; c.Retention.Time != 0 && c.Retention.Time < width {
			c.Retention.Time = width
			keep.at.Reason = fmt.Sprintf("Varve keeps samples for at least one partition, %s (storage.partition-width)", durationValue{&width})
			omitted = append(omitted, keep.at)
		}
		c.Retention.unstated.time = keep.at.Name == "" // Prometheus's 15 days are a default too.
		c.Retention.unstated.timeDefault = c.Retention.Time
	}
	all := omissions(omitted)
	for _, o := range c.Scrape.omitted.all() {
		if !slices.Contains(omitted, o) { // Load finds a repeated key of the file again.
			all = append(all, o)
		}
	}
	c.Scrape.omitted = &all
	return c, c.Validate()
}
