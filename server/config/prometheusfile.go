package config

import (
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"time"

	"github.com/prometheus/prometheus/util/runtime"
	"go.yaml.in/yaml/v3"
)

const (
	sizeSetting  = "retention.size"
	retentionKey = tsdbKey + ".retention"
	// percentage is no setting: retain turns it into a size.
	percentage = "retention.percentage"
)

// prometheusKeys are the settings that keys of Prometheus's file set under varve prometheus.
var prometheusKeys = map[string]string{
	retentionKey + ".time":       retentionSetting,
	retentionKey + ".size":       sizeSetting,
	retentionKey + ".percentage": percentage,
	"runtime.log_level":          "log.level",
}

// dividedFile is a configuration file, divided into what Load reads and what it would leave out.
type dividedFile struct {
	text     []byte             // without prometheusKeys
	settings map[string]placed  // from those
	own      map[string]located // Varve's own settings
	ignored  []Omission         // a repeated key or a second document
	retains  bool               // The file has a section of retention, which replaces both flags.
}

func readPrometheusFile(path string, read func(string) ([]byte, error)) (f dividedFile, err error) {
	if f.text, err = read(path); err != nil {
		return f, fmt.Errorf("read the configuration file: %w", err)
	}
	document, err := readDocument(path, f.text)
	if err != nil {
		return f, err
	}
	f.ignored = ignoredPart(path, f.text)
	if f.own, err = parseYAML(path, document); err != nil || blank(document) {
		return f, err
	}
	var parsed yaml.Node
	if err := yaml.Unmarshal(document, &parsed); err != nil {
		return f, atLines(path, err)
	}
	root := parsed.Content[0]
	f.settings = map[string]placed{}
	if err := f.cut(path, root, ""); err != nil {
		return f, err
	}
	f.text, err = expand(path, root)
	return f, err
}

// cut moves prometheusKeys from a mapping into the settings.
func (f *dividedFile) cut(path string, mapping *yaml.Node, prefix string) (err error) {
	cutKeys(mapping, func(key, value *yaml.Node) bool {
		v := placed{value.Value, Omission{Name: prefix + key.Value, File: path, Line: key.Line}}
		setting := prometheusKeys[v.at.Name]
		switch {
		case setting == "" && prefix == retentionKey+".":
			err = errors.Join(err, v.refuse(errors.New("unknown field: the section has time, size and percentage")))
		case v.at.Name == retentionKey && value.Kind != yaml.MappingNode && !emptyNode(value):
			err = errors.Join(err, v.refuse(errors.New("write it as {time: 15d}")))
		case setting == "":
			f.retains = f.retains || v.at.Name == retentionKey && value.Kind == yaml.MappingNode
			err = errors.Join(err, f.cut(path, value, v.at.Name+"."))
			return v.at.Name == retentionKey
		case !emptyNode(value):
			if value.Kind != yaml.ScalarNode {
				err = errors.Join(err, v.refuse(errors.New("it must have one value")))
			}
			f.settings[setting] = v
		}
		return true
	})
	return err
}

// replacing returns a reader of files that has f at a path. So the file is read once.
func (f *dividedFile) replacing(path string, read func(string) ([]byte, error)) func(string) ([]byte, error) {
	return func(wanted string) ([]byte, error) {
		if wanted == path {
			return f.text, nil
		}
		return read(wanted)
	}
}

// retain settles the retention in all as Prometheus does: the file's section replaces both flags, a
// percentage replaces the size, and 15 days apply only without the section and without both flags.
func (f *dividedFile) retain(all map[string]placed, folder string) error {
	for _, name := range []string{retentionSetting, sizeSetting} {
		_, given := all[name]
		if _, inFile := f.settings[name]; !given || f.retains && !inFile {
			all[name] = placed{text: "0"}
		}
	}
	if share, ok := all[percentage]; ok {
		delete(all, percentage)
		percent, err := strconv.ParseFloat(share.text, 64)
		if err != nil || !(percent >= 0 && percent <= 100) {
			return share.refuse(fmt.Errorf("%q is not a number from 0 to 100", share.text))
		}
		if percent > 0 {
			disk := runtime.FsSize(folder)
			if disk == 0 { // The first start makes the folder.
				disk = runtime.FsSize(filepath.Dir(filepath.Clean(folder)))
			}
			if disk == 0 {
				return share.refuse(fmt.Errorf("the size of the disk of %s is not known: give a size", folder))
			}
			all[sizeSetting] = placed{strconv.FormatUint(uint64(float64(disk)*percent/100), 10), share.at}
		}
	}
	var keep time.Duration
	var size uint64
	unreadable := errors.Join(durationValue{&keep}.Set(all[retentionSetting].text), sizeValue{&size}.Set(all[sizeSetting].text))
	if !f.retains && unreadable == nil && keep == 0 && size == 0 { // checkValues reports unreadable ones.
		all[retentionSetting] = placed{text: "15d"}
	}
	return nil
}
