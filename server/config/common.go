package config

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/varve-db/varve/retention"
)

// Common are the settings that say what is kept. All nodes of a cluster obey the same ones,
// whatever their own flags say.
type Common struct {
	PartitionWidth time.Duration
	Retention      Retention
	Downsample     Downsample
}

// WidthSetting cannot change after the first partition.
const WidthSetting = "storage.partition-width"

// ErrNewer means that a later version wrote settings that this one does not know.
var ErrNewer = errors.New("the setting is of a later version")

// Common returns what the node's own settings say of it.
func (c Config) Common() Common { return Common{c.Storage.PartitionWidth, c.Retention, c.Downsample} }

// Obey returns c with o in place of its own.
func (c Config) Obey(o Common) Config {
	c.Storage.PartitionWidth, c.Retention, c.Downsample = o.PartitionWidth, o.Retention, o.Downsample
	return c
}

func (o *Common) settings() (all []Setting) {
	for _, s := range (&Storage{}).settings() {
		if s.Name == WidthSetting {
			s.value = durationValue{&o.PartitionWidth}
			all = append(all, s)
		}
	}
	return slices.Concat(all, o.Retention.settings(), o.Downsample.settings())
}

// Values returns the settings as text, by name. The policies are YAML.
func (o Common) Values() map[string]string {
	values := map[string]string{policiesKey: ""}
	for _, s := range o.settings() {
		values[s.Name] = s.value.String()
	}
	if o.Retention.Policies != nil {
		values[policiesKey] = strings.TrimSpace(o.Retention.Policies.YAML(""))
	}
	return values
}

// MarshalJSON implements json.Marshaler: an object of Values.
func (o Common) MarshalJSON() ([]byte, error) { return json.Marshal(o.Values()) }

// Flaws returns the retention policies that do not fit the widths of windows and partitions.
func (o Common) Flaws() []retention.Flaw {
	p := o.Policy()
	return p.Flaws(o.PartitionWidth)
}

// UnmarshalJSON implements json.Unmarshaler. What is missing has its default.
func (o *Common) UnmarshalJSON(text []byte) error {
	var values map[string]string
	if err := json.Unmarshal(text, &values); err != nil {
		return err
	}
	*o = Common{}
	for _, s := range o.settings() {
		said, ok := values[s.Name]
		if !ok {
			said = s.Default
		}
		if err := s.value.Set(said); err != nil {
			return fmt.Errorf("%s: %w", s.Name, err)
		}
		delete(values, s.Name)
	}
	if said := values[policiesKey]; said != "" {
		list, err := retention.ParseText([]byte(said))
		if err != nil {
			return fmt.Errorf("%s: %w", policiesKey, err)
		}
		o.Retention.Policies = &list
	}
	delete(values, policiesKey)
	for name := range values {
		return fmt.Errorf("%s: %w", name, ErrNewer)
	}
	return nil
}

// Difference is a setting that a node's flags, environment and file say otherwise than its
// cluster.
type Difference struct {
	Setting string `json:"setting"`
	Cluster string `json:"cluster"`
	Node    string `json:"node"`
}

// Differences returns what own says otherwise than o, by name. A default that would shorten o is no difference.
func (o Common) Differences(own Common) (all []Difference) {
	here := own.Holding(o.Policy()).Values()
	common := o.Values()
	for _, name := range slices.Sorted(maps.Keys(common)) {
		if common[name] != here[name] {
			all = append(all, Difference{name, common[name], here[name]})
		}
	}
	return all
}
