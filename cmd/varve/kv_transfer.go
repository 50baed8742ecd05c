package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/transfer/keys"
)

const kvImportHelp = `Store the JSON lines of FILE, or of standard input, in a keyspace. A line is
{"key":"k","value":"v"}, with "ttl" or "expires" if it expires. The file may also be one
JSON array of such objects. A bad line is named and left out, and the exit code is then 1.
A line without a lifetime gets --ttl, or else the ttl of the keyspace's policy; the command
says how many did. A keyspace with regions or copies also accepts "hash":{"field":"v"},
"set":["member"] or "zset":{"member":1.5} in place of "value".

  varve kv import config config.jsonl
  varve kv import config config.jsonl.gz --url=http://n2:7480

`

const kvExportHelp = `Write the keys that begin with PREFIX to standard output, as varve kv import reads them.
With regions or copies it also writes hashes, sets and sorted sets. Of any other Redis database
it writes the strings. If it leaves out keys or concurrent values, the exit code is 1.
An unknown keyspace counts as empty: it gets a note, and the exit code is 0.

  varve kv export config
  varve kv export config db/

`

const (
	kvProgressEvery = 2 * time.Second
	kvRefusalsShown = 20
	whyOmitted      = "they are not strings, or are damaged"
)

func (p *program) kvImportCommand() *cobra.Command {
	var ttl string
	cmd := newKVCommand("import KEYSPACE [FILE]", "store JSON lines", kvImportHelp, func(ctx context.Context, c *keys.Client, args []string) error {
		input, _, err := p.openInput(ctx, optional(args, 0))
		if err != nil {
			return err
		}
		defer input.Close()
		if err := c.Call(ctx, "GET", spacePath(c, false)+"?"+keys.LastKnown, nil, nil); keys.BlamesContent(err) {
			return err // the name would refuse every line
		}
		told, shown := time.Now(), 0
		job := keys.Import{Client: c, Now: time.Now, TTL: ttl,
			Refused: func(line int, why error) {
				if shown++; shown <= kvRefusalsShown {
					fmt.Fprintf(p.stderr, "line %d: %s\n", line, terminal.Text(why.Error()))
				}
			},
			Progress: func(counts keys.Counts) {
				if time.Since(told) >= kvProgressEvery {
					told = time.Now()
					fmt.Fprintf(p.stderr, "%s stored\n", readable.Plural(counts.Stored, "key"))
				}
			},
		}
		counts, err := job.Run(ctx, input)
		return cmp.Or(err, p.reportImport(counts))
	})
	cmd.Flags().StringVar(&ttl, "ttl", "", "lifetime of lines that name none: a duration, or never (default: the keyspace's ttl)")
	return cmd
}

// reportImport prints what became of the lines. Its error names what was left out.
func (p *program) reportImport(counts keys.Counts) error {
	fmt.Fprintf(p.stdout, "%s stored, %d expired, %s refused\n",
		readable.Plural(counts.Stored, "key"), counts.Expired, readable.Plural(counts.Refused, "line"))
	if counts.Defaulted > 0 {
		fmt.Fprintf(p.stdout, "%s named no lifetime and will expire after the keyspace's ttl of %s; import with --ttl=never to keep such keys\n",
			readable.Plural(counts.Defaulted, "key"), counts.DefaultTTL)
	}
	var lost []error
	if counts.Refused > 0 {
		lost = append(lost, fmt.Errorf("the import refused %s", readable.Plural(counts.Refused, "line")))
	}
	if counts.Untyped > 0 {
		lost = append(lost, fmt.Errorf("%s lost the content type: only a declared keyspace keeps it, and no Redis database",
			readable.Plural(counts.Untyped, "key")))
	}
	return errors.Join(lost...)
}

func (p *program) kvExportCommand() *cobra.Command {
	return newKVCommand("export KEYSPACE [PREFIX]", "write JSON lines", kvExportHelp, func(ctx context.Context, c *keys.Client, args []string) error {
		c.Waiting = p.sayWaiting
		count, missing, err := c.Export(ctx, optional(args, 0), p.stdout)
		fmt.Fprintf(p.stderr, "%s exported\n", readable.Plural(count, "key"))
		if err == nil && count+missing.Omitted == 0 {
			p.sayIfNoKeyspace(ctx, c)
		}
		if missing.Caveat != "" {
			p.warnOfKey(missing.Caveat)
		}
		if missing.Stale != "" {
			p.warnOfKey("the export may be " + missing.Stale + " old")
		}
		return cmp.Or(err, leftOut(missing))
	})
}

// leftOut returns an error that names all that an export lacks, or nil.
func leftOut(m keys.Missing) error {
	var lost []error
	if m.Omitted > 0 {
		lost = append(lost, fmt.Errorf("%s left out: %s; Redis commands read the other types",
			readable.Plural(m.Omitted, "key"), whyOmitted))
	}
	if m.Concurrent > 0 {
		lost = append(lost, fmt.Errorf("%s left out: ?versions=all shows those of a key",
			readable.Plural(m.Concurrent, "concurrent value")))
	}
	if m.Warning != "" {
		lost = append(lost, errors.New(m.Warning))
	}
	return errors.Join(lost...)
}
