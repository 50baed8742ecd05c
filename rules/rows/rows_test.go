package rows

import (
	"errors"
	"reflect"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
)

const (
	groupKey   = "A\x00\x00\x00\x07gshop\x00\x01up\x00\x01"
	groupValue = "\x01" + `{"version":2,"changed":"2030-01-02T03:04:05Z","author":"ann","yaml":"name: up\n"}`
	alertKey   = "A\x00\x00\x00\x07sshop\x00\x01up\x00\x01\x00\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00\x02"
	alertValue = "\x01" + `{"labels":{"alertname":"A"},"annotations":{"a":"b"},"value":"NaN","query":"up","saved":"2030-01-02T03:04:05Z",` +
		`"active":"2030-01-02T03:04:05Z","fired":"2030-01-02T03:04:05Z","keepFiring":"2030-01-02T03:04:05Z","resolved":"2030-01-02T03:04:05Z"}`
)

// TestGoldenRows writes and reads both kinds of row, with a damaged one between them.
func TestGoldenRows(t *testing.T) {
	id, at := GroupID{7, "shop", "up"}, time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC)
	group := Group{id, 2, at, "ann", "name: up\n"}
	alert := Alert{id, AlertID{1, 2}, labels.FromStrings("alertname", "A"), labels.FromStrings("a", "b"), "NaN", "up", at, Times{at, at, at, at}}
	if value, err := Encode(group); err != nil || string(value) != groupValue || string(id.Key()) != groupKey {
		t.Errorf("%q: %q (%v)", id.Key(), value, err)
	}
	if value, err := Encode(alert); err != nil || string(value) != alertValue || string(id.AlertKey(alert.ID)) != alertKey {
		t.Errorf("%q: %q (%v)", id.AlertKey(alert.ID), value, err)
	}
	store := memkv.New(memkv.Options{})
	var batch kv.Batch
	batch.Set([]byte(groupKey), []byte(groupValue))
	batch.Set(GroupID{7, "shop", "worn"}.Key(), []byte(groupValue[:20]))
	batch.Set([]byte(alertKey), []byte(alertValue))
	if err := store.Apply(&batch, kv.Sync); err != nil {
		t.Fatal(err)
	}
	c, err := ReadAll(store)
	if err != nil || !reflect.DeepEqual(c.Groups, []Group{group}) || !reflect.DeepEqual(c.Alerts, []Alert{alert}) || len(c.Damaged) != 1 || len(c.Tenants()) != 1 {
		t.Errorf("%+v (%v)", c, err)
	}
}

func FuzzRow(f *testing.F) {
	f.Add([]byte(groupKey), []byte(groupValue))
	f.Add([]byte(alertKey), []byte(alertValue))
	f.Fuzz(func(t *testing.T, key, value []byte) {
		var c Contents
		err := c.decode(key, value)
		if len(c.Groups)+len(c.Alerts)+len(c.Damaged) != 1 || errors.Is(err, kv.ErrCorrupt) != (len(c.Damaged) == 1) {
			t.Errorf("%+v (%v)", c, err)
		}
	})
}
