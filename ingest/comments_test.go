package ingest

import (
	"strings"
	"testing"
)

func TestABodyOfOneCommentIsRefused(t *testing.T) {
	const text, lines = "/api/v1/import/prometheus", "/write"
	d := open(t, true, Options{})
	for _, c := range []struct {
		path, body string
		refused    bool
	}{
		{text, "# HELP backup_ok Whether it worked.backup_ok 0", true},
		{text, "# TYPE backup_ok gaugebackup_ok 0", true},
		{text, `# HELP backup_ok Whether it worked.\nbackup_ok 0`, true},
		{text, `# HELP backup_ok Whether it worked.\nbackup_ok 0` + "\n", true},
		{lines, "# cellarm v=1", true},
		{lines, " # DML# CONTEXT-DATABASE:homem v=1", true},
		{text, "", false},
		{text, "# EOF", false},
		{text, "# TYPE a gauge", false},
		{text, "# HELP a Text.\n", false},
		{text, "# TYPE a gauge\n" + `# HELP a Two\nlines.`, false},
		{text, "a 1\n# the end", false},
		{lines, "# nothing today\n", false},
	} {
		reply := d.ask(t, "POST", c.path, []byte(c.body))
		if (reply.StatusCode() == 400) != c.refused || strings.Contains(string(reply.Body()), "--data-binary") != c.refused {
			t.Errorf("%s, %q: %v", c.path, c.body, reply)
		}
	}
}
