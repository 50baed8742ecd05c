package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestSettingsThatDestroyDataArePlausible(t *testing.T) {
	for _, c := range []struct {
		file, warning   string
		size            uint64
		refused, strict bool
	}{
		{file: "retention: {size: 50}", refused: true},
		{file: "retention: {size: 0.5}", refused: true},
		{file: "retention: {size: 500000}", refused: true},
		{file: "retention: {size: 0}"},
		{file: "retention: {size: 50B}", size: 50},
		{file: "retention: {size: 1048576}", size: 1 << 20},
		{file: "retention: {time: 6m}", refused: true},
		{file: "retention: {time: 30}", refused: true},
		{file: "retention: {min-time: 6m}", warning: "minutes"},
		{file: "retention: {policies: [{tenant: a, keep: 6m}]}", refused: true},
		{file: "retention: {policies: [{tenant: a, keep: 120m}]}", warning: "minutes"},
		{file: "retention: {policies: [{tenant: a, keep: 2h}, {tenant: b, keep: 90m}]}"},
		{file: "backup: {to: b, schedule: 1m}", warning: "minutes"},
		{file: "backup: {to: b, schedule: 1m, keep: 0}"},
		{file: "backup: {to: b, schedule: 15m}"},
		{file: "forward: {max-queue-bytes: 50}", refused: true},
		{file: "redis: {max-memory: 50}", refused: true},
		{file: "documents: {max-changes-bytes: 50}", refused: true},
		{file: "alertmanager: {retention: 6m}", refused: true},
	} {
		read := func(string) ([]byte, error) { return []byte(c.file), nil }
		got, err := Load(Sources{Args: []string{"--config.file=varve.yml", "--config.strict"}, ReadFile: read})
		if (err != nil) != c.refused {
			t.Errorf("%s: %v", c.file, err)
		}
		if err != nil {
			continue
		}
		warnings, strict := got.RetentionWarnings(), got.StrictRetention()
		if (warnings == nil) != (c.warning == "") || !strings.Contains(fmt.Sprint(warnings), c.warning) ||
			got.Retention.Size != c.size || (strict != nil) != c.strict {
			t.Errorf("%s: a size of %d, warnings %q, strictly %v", c.file, got.Retention.Size, warnings, strict)
		}
	}
}
