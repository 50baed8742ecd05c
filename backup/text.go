package backup

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/internal/terminal"
)

// Text returns the report of a backup for a person.
func (r Result) Text(pruned bool) string {
	text := fmt.Sprintf("backup   %s\nsize     %s in %s\ncopied   %s in %s\n", terminal.Text(r.Name),
		terminal.Bytes(uint64(r.Bytes)), readable.Plural(r.Files, "file"),
		terminal.Bytes(uint64(r.CopiedBytes)), readable.Plural(r.CopiedFiles, "file"))
	text += r.shardsLine() + WarningLines(r.Warnings)
	if pruned {
		text += fmt.Sprintf("removed  %s, %s\n", readable.Plural(len(r.Removed), "older backup"), terminal.Bytes(uint64(r.Freed)))
	}
	return text
}

func (r Report) shardsLine() string {
	if r.Shards == 0 {
		return ""
	}
	return fmt.Sprintf("shards   %d\n", r.Shards)
}

// WarningLines returns warnings as lines of a report.
func WarningLines(warnings []string) (text string) {
	for _, warning := range warnings {
		text += "warning  " + terminal.Text(warning) + "\n"
	}
	return text
}

// Verified is the report of a backup whose files are sound.
type Verified struct {
	Result
	External ExternalCheck `json:"external,omitzero"`
}

// Text returns the report for a person.
func (v Verified) Text() string {
	verdict := "whole"
	if len(v.Warnings) > 0 || v.External.Found < v.External.Values {
		verdict = "as made"
	}
	text := fmt.Sprintf("backup   %s\n%-8s %s in %s\n", v.Name, verdict, terminal.Bytes(uint64(v.Bytes)), readable.Plural(v.Files, "file"))
	if v.External.Values > 0 {
		text += fmt.Sprintf("in S3    %d of %s found\n", v.External.Found, readable.Plural(v.External.Values, "value"))
	}
	return text + v.shardsLine() + WarningLines(v.Warnings) + WarningLines(v.External.Warnings())
}

// ListText returns a list of backups for a person.
func ListText(entries []Entry) string {
	var text strings.Builder
	for _, e := range entries {
		fmt.Fprintf(&text, "%s  %s  %10s", terminal.Text(e.Name), e.Taken.Format(time.RFC3339), terminal.Bytes(uint64(e.Bytes)))
		if e.Shards > 0 {
			fmt.Fprintf(&text, "  %d shards", e.Shards)
		}
		if e.Unreadable == nil {
			text.WriteString("  store " + e.Whose())
		}
		if e.Retired {
			text.WriteString("  retired")
		}
		if e.Broken != "" {
			fmt.Fprintf(&text, "  BROKEN: %s", terminal.Text(e.Broken))
		}
		text.WriteByte('\n')
		for _, warning := range e.Warnings {
			fmt.Fprintf(&text, "  warning: %s\n", terminal.Text(warning))
		}
	}
	return text.String()
}

// NextSteps says how the other shards of a backup are restored, after one was restored into a folder.
func (r Report) NextSteps(shard uint16, folder string) string {
	if r.Shards == 0 {
		return ""
	}
	if shard > 1 {
		return fmt.Sprintf("The folder has shard %d, for export: varve serve --read-only --storage.path=%s\n"+
			"No cluster accepts it. To bring the shard back, run varve cluster restore --shard=%[1]d.\n", shard, terminal.ShellWord(folder))
	}
	return fmt.Sprintf(`The folder has shard 1 of %d. Queries and writes are refused until all shards are there.
If the other shards still run, leave them and their folders alone, and follow only step 1.
Shard 1 lacks what it got since the backup, also the history and the keys that other shards have moved to it.
All policies of keyspaces, such as a ttl, return to the backup: declare later ones again.
  1. Start this node with --cluster.join, and the other nodes of shard 1 with empty folders.
  2. Only if no other shard is left: start their nodes with --cluster.spare and empty folders. Give all nodes this place as --backup.to.
  3. Run varve cluster restore.
`, r.Shards)
}

// ListError names the backups that cannot be restored.
func ListError(entries []Entry) (err error) {
	broken := Broken(entries)
	if len(broken) > 0 {
		err = fmt.Errorf("%d of %s cannot be restored", len(broken), readable.Plural(len(entries), "backup"))
	}
	for _, e := range broken {
		err = errors.Join(err, e.Unreadable)
	}
	return err
}

// ShowProgress returns an Options.Progress that writes a line for each tenth, or else one line that rewrites itself.
func ShowProgress(to io.Writer, lines bool, verb string) func(done, total int64) {
	var mu sync.Mutex // held while writing
	told := int64(0)  // percent
	return func(done, total int64) {
		mu.Lock()
		defer mu.Unlock()
		percent := done * 100 / max(total, 1)
		if !lines {
			fmt.Fprintf(to, "\r%s %3d %% of %s ", verb, percent, terminal.Bytes(uint64(total)))
		} else if percent/10 > told/10 {
			told = percent
			fmt.Fprintf(to, "%s %d %% of %s\n", verb, percent, terminal.Bytes(uint64(total)))
		}
	}
}
