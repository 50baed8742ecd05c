package config

import (
	"encoding/json"
	"errors"
	"reflect"
	"testing"
	"time"

	"github.com/varve-db/varve/retention"
)

// TestCommonSettings takes what is kept from one node to another.
func TestCommonSettings(t *testing.T) {
	list, err := retention.ParseText([]byte("- {tenant: a, match: '{env=\"dev\"}', keep: 7d}\n- {resolution: 1h, keep: forever}"))
	if err != nil {
		t.Fatal(err)
	}
	one := Defaults()
	one.Storage.PartitionWidth = 12 * time.Hour
	one.Retention = Retention{Time: 400 * 24 * time.Hour, Size: 3 << 30, TimeMin: time.Hour, Grace: 24 * time.Hour, Policies: &list}
	one.Downsample.Widths[0] = 5 * time.Minute
	text, err := json.Marshal(one.Common())
	if err != nil {
		t.Fatal(err)
	}
	var common Common
	if err := json.Unmarshal(text, &common); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	if d := common.Differences(one.Common()); d != nil {
		t.Errorf("differences after a round trip: %v", d)
	}
	other := Defaults()
	other.HTTP.Listen = "127.0.0.1:1"
	obeys := other.Obey(common)
	if obeys.HTTP.Listen != other.HTTP.Listen || obeys.Retention.Size != 3<<30 || len(*obeys.Retention.Policies) != 2 || obeys.Validate() != nil {
		t.Errorf("obeys %+v: %v", obeys, obeys.Validate())
	}
	var names []string
	for _, d := range common.Differences(other.Common()) {
		names = append(names, d.Setting)
	}
	if want := []string{"downsample.widths", "retention.min-time", "retention.policies", "retention.size", "retention.time", "storage.partition-width"}; !reflect.DeepEqual(names, want) {
		t.Errorf("differ in %q, want %q", names, want)
	}
}

// TestCommonSettingsOfOtherVersions takes defaults for what is missing, and refuses what it
// does not know.
func TestCommonSettingsOfOtherVersions(t *testing.T) {
	var common Common
	if err := json.Unmarshal([]byte(`{"retention.time":"1y"}`), &common); err != nil {
		t.Fatal(err)
	}
	want := Defaults().Common()
	want.Retention.Time = 365 * 24 * time.Hour
	if d := want.Differences(common); d != nil {
		t.Errorf("differences: %v", d)
	}
	if err := json.Unmarshal([]byte(`{"retention.mood":"good"}`), &common); !errors.Is(err, ErrNewer) {
		t.Errorf("an unknown setting: %v", err)
	}
}
