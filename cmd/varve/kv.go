package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/varve-db/varve/internal/connect"
	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/transfer/keys"
)

const kvHelp = `Read, write and watch the keyspaces of a running server.

  varve kv declare config watch=true
  varve kv put config db/host db1.example.org
  varve kv get config db/host
  varve kv scan config db/
  varve kv watch config db/
  varve kv export config
  varve kv import config config.jsonl
`

const kvGetHelp = `Write the value of a key to standard output, byte for byte.

  varve kv get config db/host
  varve kv get config db/host --etag

`

const kvPutHelp = `Write a value, and print its entity tag. Without VALUE or --file, read standard input.

  varve kv put config db/host db1.example.org
  varve kv put locks nightly worker-7 --ttl=30s --if-absent
  varve kv put files report.pdf --file=report.pdf --content-type=application/pdf

`

const kvDeleteHelp = `Delete a key. It need not exist.

  varve kv delete config db/host

`

const kvScanHelp = `List the keys of a keyspace that begin with PREFIX, one per line.
An unknown keyspace counts as empty: it gets a note, and the exit code is 0.

  varve kv scan config
  varve kv scan config db/ --values --limit=20

`

const kvWatchHelp = `Print each change of a keyspace as a line of JSON. The keyspace needs watch=true.
After a lost connection the watch resumes without a gap.

  varve kv watch config
  varve kv watch config db/ --after=oldest

`

// kvCommand groups the commands for keyspaces.
func (p *program) kvCommand() *cobra.Command {
	return newGroup("kv", "read, write and watch keyspaces", kvHelp,
		withR(p.kvGetCommand()), withW(p.kvPutCommand()), withW(p.kvDeleteCommand()), withR(p.kvScanCommand()), p.kvWatchCommand(),
		p.kvImportCommand(), withR(p.kvExportCommand()), p.kvSpacesCommand(), p.kvDeclareCommand(), p.kvDropCommand(), p.kvRepairCommand())
}

func withR(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().Int("r", 0, "copies or regions to read (default: the policy's r)")
	return cmd
}

func withW(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().Int("w", 0, "copies or regions to wait for (default: the policy's w)")
	return cmd
}

// setQuorums gives a client the flags of withR and withW.
func setQuorums(cmd *cobra.Command, c *keys.Client) error {
	for name, quorum := range map[string]*int{"r": &c.R, "w": &c.W} {
		*quorum, _ = cmd.Flags().GetInt(name) // It is 0 if the command lacks the flag.
		if cmd.Flags().Changed(name) && *quorum < 1 {
			return fmt.Errorf("%w: --%s is %d: use 1 or more", errUsage, name, *quorum)
		}
	}
	return nil
}

func givenEmpty(cmd *cobra.Command, name string) bool {
	flag := cmd.Flags().Lookup(name)
	return flag != nil && flag.Changed && flag.Value.String() == ""
}

// newKVCommand returns a command whose first argument, if it has one, is a keyspace, a collection
// or a topic. run gets the others. In use, optional arguments stand in brackets.
func newKVCommand(use, summary, help string, run func(ctx context.Context, c *keys.Client, args []string) error) *cobra.Command {
	var server string
	var reach connect.Options
	var cmd *cobra.Command
	cmd = newCommand(use, summary, help, func(ctx context.Context, args []string) error {
		if givenEmpty(cmd, "if-match") { // an unset variable must not lift a condition
			return fmt.Errorf("%w: --if-match is empty: give a value, or leave it out", errUsage)
		}
		if givenEmpty(cmd, "ttl") {
			fmt.Fprintln(cmd.ErrOrStderr(), "varve: warning: --ttl is empty, and counts as left out")
		}
		_, wanted, _ := strings.Cut(use, " ")
		most := len(strings.Fields(wanted))
		if len(args) < most-strings.Count(wanted, "[") || len(args) > most && !strings.Contains(wanted, "...") {
			return fmt.Errorf("%w: %s needs %s, and got %s", errUsage, cmd.CommandPath(), wanted, readable.Plural(len(args), "argument"))
		}
		client, err := reach.Client(1)
		if err != nil {
			return fmt.Errorf("%w: %w", errUsage, err)
		}
		defer client.CloseIdleConnections()
		c := &keys.Client{HTTP: client, Server: server}
		if err := setQuorums(cmd, c); err != nil {
			return err
		}
		if len(args) > 0 {
			c.Space, args = args[0], args[1:]
		}
		return run(ctx, c, args)
	})
	bindAddress(cmd.Flags(), &server, "address of the server")
	bindReach(cmd.Flags(), &reach)
	return cmd
}

// optional returns the argument at i, or nothing.
func optional(args []string, i int) string {
	if i < len(args) {
		return args[i]
	}
	return ""
}

// quotedTag adds the quotes that a shell has taken off an entity tag.
func quotedTag(tag string) string {
	if tag == "" || tag == "*" || strings.Contains(tag, `"`) {
		return tag
	}
	return `"` + tag + `"`
}

func (p *program) warnOfKey(text string) {
	fmt.Fprintln(p.stderr, "varve: warning:", terminal.Text(text))
}

// warnOnce is warnOfKey for a command that reads many pages, one after the other.
func (p *program) warnOnce() func(text string) {
	const rememberedMax = 100
	said := map[string]bool{}
	return func(text string) {
		if !said[text] {
			p.warnOfKey(text)
		}
		if len(said) < rememberedMax {
			said[text] = true
		}
	}
}

func (p *program) kvGetCommand() *cobra.Command {
	var etag bool
	cmd := newKVCommand("get KEYSPACE KEY", "print a value", kvGetHelp, func(ctx context.Context, c *keys.Client, args []string) error {
		c.Warn = p.warnOfKey
		response, err := c.Get(ctx, args[0])
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if etag {
			fmt.Fprintln(p.stderr, terminal.Text(keys.TagOf(response)))
		}
		if !p.screen.Terminal {
			_, err = io.Copy(p.stdout, response.Body)
			return err
		}
		const shownMax = 1 << 20
		value, err := io.ReadAll(io.LimitReader(response.Body, shownMax+1))
		if len(value) > shownMax {
			return errors.New("the value has more than 1 MiB: redirect the output to a file")
		}
		fmt.Fprintln(p.stdout, terminal.Lines(strings.TrimSuffix(string(value), "\n")))
		return err
	})
	cmd.Flags().BoolVar(&etag, "etag", false, "print the entity tag to standard error")
	return cmd
}

func (p *program) kvPutCommand() *cobra.Command {
	var how keys.Put
	var file string
	var absent bool
	cmd := newKVCommand("put KEYSPACE KEY [VALUE]", "write a value", kvPutHelp, func(ctx context.Context, c *keys.Client, args []string) error {
		c.Warn = p.warnOfKey
		if len(args) > 1 && file != "" {
			return fmt.Errorf("%w: give a VALUE or --file, not both", errUsage)
		}
		if how.IfMatch = quotedTag(how.IfMatch); absent {
			how.IfNoneMatch = "*"
		}
		var value io.Reader = strings.NewReader(optional(args, 1))
		size := int64(len(optional(args, 1)))
		if len(args) == 1 {
			input, known, err := p.openInput(ctx, file)
			if err != nil {
				return err
			}
			defer input.Close()
			value, size = input, known
		}
		tag, err := c.Put(ctx, args[0], value, size, how)
		if err == nil {
			_, err = fmt.Fprintln(p.stdout, terminal.Text(tag))
		}
		return err
	})
	set := cmd.Flags()
	set.StringVar(&file, "file", "", "file that holds the value")
	set.StringVar(&how.TTL, "ttl", "", "time to live, such as 30s")
	set.StringVar(&how.ContentType, "content-type", "", "media type, which a declared keyspace keeps")
	set.StringVar(&how.IfMatch, "if-match", "", "write only if the key has this entity tag")
	set.BoolVar(&absent, "if-absent", false, "write only if the key does not exist")
	return cmd
}

// openInput opens a file or standard input. Its size is -1 if that is not known.
func (p *program) openInput(ctx context.Context, path string) (io.ReadCloser, int64, error) {
	if path == "" || path == "-" {
		if in, ok := p.stdin.(*os.File); ok && terminal.SizeOf(in, os.Getenv).Terminal {
			p.say("reading standard input; Ctrl-D ends it")
		}
		// No signal interrupts a read of standard input, so a goroutine waits for it until the process ends.
		r, w := io.Pipe()
		stop := context.AfterFunc(ctx, func() { w.CloseWithError(context.Cause(ctx)) })
		go func() {
			defer stop()
			_, err := io.Copy(w, p.stdin)
			w.CloseWithError(err)
		}()
		return r, -1, nil
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, 0, err
	}
	switch info, err := f.Stat(); {
	case err == nil && info.IsDir():
		return nil, 0, errors.Join(fmt.Errorf("%s is a folder: name a file", path), f.Close())
	case err == nil && info.Mode().IsRegular() && info.Size() > 0:
		return f, info.Size(), nil
	}
	return f, -1, nil
}

func (p *program) kvDeleteCommand() *cobra.Command {
	var tag string
	cmd := newKVCommand("delete KEYSPACE KEY", "delete a key", kvDeleteHelp, func(ctx context.Context, c *keys.Client, args []string) error {
		c.Warn = p.warnOfKey
		return c.Delete(ctx, args[0], quotedTag(tag))
	})
	cmd.Flags().StringVar(&tag, "if-match", "", "delete only if the key has this entity tag")
	return cmd
}

var errEnoughKeys = errors.New("the limit is reached")

func (p *program) sayWaiting(why error) {
	fmt.Fprintf(p.stderr, "varve: trying again: %s\n", terminal.Text(why.Error()))
}

func (p *program) kvScanCommand() *cobra.Command {
	var values bool
	var limit int
	cmd := newKVCommand("scan KEYSPACE [PREFIX]", "list keys", kvScanHelp, func(ctx context.Context, c *keys.Client, args []string) error {
		c.Waiting = p.sayWaiting
		out, shown := bufio.NewWriter(p.stdout), 0
		lines := json.NewEncoder(out)
		lines.SetEscapeHTML(false)
		missing, err := c.Scan(ctx, optional(args, 0), values, func(row keys.Row) (err error) {
			if values {
				err = lines.Encode(row)
			} else {
				_, err = fmt.Fprintln(out, terminal.Text(row.Name()))
			}
			if shown++; shown == limit && err == nil {
				return errEnoughKeys
			}
			return err
		})
		if errors.Is(err, errEnoughKeys) {
			err = nil
		}
		if err == nil && shown+missing.Omitted == 0 {
			p.sayIfNoKeyspace(ctx, c)
		}
		if missing.Omitted > 0 {
			fmt.Fprintf(p.stderr, "varve: note: %s not listed: %s\n", readable.Plural(missing.Omitted, "key"), whyOmitted)
		}
		if missing.Caveat != "" {
			p.warnOfKey(missing.Caveat)
		}
		if missing.Stale != "" {
			p.warnOfKey("the list may be " + missing.Stale + " old")
		}
		if values && missing.Concurrent > 0 {
			p.warnOfKey(leftOut(keys.Missing{Concurrent: missing.Concurrent}).Error())
		}
		if missing.Warning != "" {
			fmt.Fprintf(p.stderr, "varve: note: %s\n", terminal.Text(missing.Warning))
		}
		return errors.Join(err, out.Flush())
	})
	cmd.Flags().BoolVar(&values, "values", false, "print JSON with values, entity tags and expiries")
	cmd.Flags().IntVar(&limit, "limit", 0, "print at most so many keys (default: all)")
	return cmd
}

func (p *program) kvWatchCommand() *cobra.Command {
	w := keys.Watch{
		Event: func(data []byte) error { _, err := fmt.Fprintf(p.stdout, "%s\n", data); return err },
		Lost:  func(err error) { fmt.Fprintf(p.stderr, "varve: connecting again: %s\n", terminal.Text(err.Error())) },
	}
	cmd := newKVCommand("watch KEYSPACE [PREFIX]", "print changes as they happen", kvWatchHelp, func(ctx context.Context, c *keys.Client, args []string) error {
		w.Client, w.Prefix = c, optional(args, 0)
		if err := w.Run(ctx); ctx.Err() == nil {
			return err
		}
		return nil
	})
	cmd.Flags().StringVar(&w.After, "after", "", "position after which to begin, or oldest (default: the present)")
	return cmd
}
