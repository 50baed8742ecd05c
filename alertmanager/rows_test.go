package alertmanager

import (
	"bytes"
	"errors"
	"testing"
	"time"

	"github.com/prometheus/alertmanager/alert"
)

// goldenRows are one row of each kind, for tenant 7. Silence and entry expire at second 100.
var goldenRows = []struct{ key, value string }{
	{"L\x00\x00\x00\x07a\xd2\xc6\xef\xc3\x89\xdf\x09\x27", `{"labels":{"alertname":"A"},"annotations":{},"startsAt":"2000-01-01T00:00:00Z",` +
		`"endsAt":"2000-01-01T00:04:00Z","generatorURL":"","updatedAt":"2000-01-01T00:00:00Z","timeout":true,"ended":true}`},
	{"L\x00\x00\x00\x07sid", "\x0a\x0a\x04\x0a\x02id\x12\x02\x08\x64"},
	{"L\x00\x00\x00\x07n\x44\xaa\x46\x99\x86\x8d\xd3\x7e\x0e\xf0\xef\x93\x7b\x71\x48\x19\x83\x0a\x9b\xf0\xe0\xcd\xf2\x40\x35\xaa\x82\xd4\xb1\xc4\xc2\xaa",
		"\x11\x0a\x0b\x0a\x01g\x12\x06\x0a\x01r\x12\x01i\x12\x02\x08\x64"},
}

func TestGoldenRows(t *testing.T) {
	for _, golden := range goldenRows {
		key, value := []byte(golden.key), []byte(golden.value)
		r, err := decodeRow(key, value)
		must(t, err)
		if r.kind == kindAlert {
			held := heldAlert{Alert: alert.New(r.alert.Alert, r.alert.UpdatedAt, r.alert.Timeout), ended: r.alert.Ended}
			if again, err := held.encode(); err != nil || !bytes.Equal(again, value) {
				t.Errorf("written as %s, %v", again, err)
			}
		} else if r.tenant != 7 || !r.expires.Equal(time.Unix(100, 0)) {
			t.Errorf("%q: tenant %d, expires %v", key, r.tenant, r.expires)
		}
		for cut := range value {
			if err := CheckRow(key, value[:cut]); !errors.Is(err, ErrCorrupt) {
				t.Errorf("%q with %d bytes of its value: %v", key, cut, err)
			}
		}
		for cut := range key {
			if err := CheckRow(key[:cut], value); !errors.Is(err, ErrCorrupt) {
				t.Errorf("%q: %v", key[:cut], err)
			}
		}
	}
}

func FuzzDecodeRow(f *testing.F) {
	for _, golden := range goldenRows {
		f.Add([]byte(golden.key), []byte(golden.value))
	}
	f.Fuzz(func(t *testing.T, key, value []byte) {
		if err := CheckRow(key, value); err != nil && !errors.Is(err, ErrCorrupt) {
			t.Error(err)
		}
	})
}
