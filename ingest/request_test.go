package ingest

import (
	"strings"
	"testing"
)

func TestTextForRemoteWriteIsToldItsPath(t *testing.T) {
	bothWays(t, Options{}, func(t *testing.T, d *fixture) {
		for contentType, status := range map[string]int{"application/x-www-form-urlencoded": 415, "text/plain": 415, "": 400, typeV1: 400} {
			got := d.post(t, contentType, "", []byte("temperature 21.5\n"))
			hinted := strings.Contains(got.body, "/api/v1/import/prometheus")
			if got.status != status || hinted == (contentType == typeV1) {
				t.Errorf("%q: %+v", contentType, got)
			}
		}
	})
}
